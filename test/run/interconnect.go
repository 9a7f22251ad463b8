// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

// interconnectTests lists the end-to-end tests that run as most users have the product: on the Kubernetes API, with the
// shipped rights and admission policies, and with a zone for each node. That puts them into the suite kube at least. The
// lesser suites run them with files, where a request names them.
var interconnectTests = []string{
	// Adoption
	"TestAdoptionOnMixedNetwork",
	"TestAdoptionRecords",
	"TestGuestsAdoptAddresses",
	"TestWindowsGuestInTwoZones",
	// Appliances
	"TestDHCPRelayInPod",
	"TestDHCPServerInPod",
	"TestDHCPServerMigrates",
	"TestFirewallAsGateway",
	"TestKeepalived",
	"TestRouter",
	"TestSharedPool",
	"TestStations",
	"TestLargeTrunk",
	"TestTrunk",
	"TestTrunkGuide",
	"TestVirtualMAC",
	// Comparison with a bridge
	"TestBridgeComparisonInAuditMode",
	"TestBridgeComparisonOfManySeeds",
	// Layer2 and racks
	"TestOverlay",
	"TestRoutedRacks",
	"TestStaticGuestKeepsLeaseOnLayer2",

	// Migration
	"TestConnectionsSurviveMigration",
	"TestLifecycle",
	"TestMigration",
	"TestMigrationBetweenZones",
	"TestMigrationByQEMU",
	"TestMigrationIsNotBlocked",
	"TestMigrationToAnotherCluster",
	"TestMigrationToAnotherNamespace",
	"TestMigrationWithChangedNICs",
	"TestSwitchover",
	// Nodes
	"TestNodeAddresses",
	"TestRebootWithoutAPI",
	// Pods
	"TestPodWithSeveralNICs",
	"TestPodsAnnounceAddresses",
	// Policies
	"TestLeaseUnderDeny",
	"TestNamedPorts",
	"TestPolicies",
	"TestPolicyFollowsAddress",
	"TestPolicyLogging",
	"TestQoS",
	// VMs
	"TestAnsweredVMStartsWhileServerIsDown",
	"TestGatewayMACTakenInOutage",
	"TestIPv6Guest",
	"TestMTUTooLarge",
	"TestNativeDHCP",
	"TestNativeDHCPWithOtherClients",
	"TestRenamedInterface",
	"TestRestartedVMAsksForFormerAddress",
	"TestStaticGuest",
	"TestVM",
	"TestVMDefaultNetwork",
	"TestVMFailedAdd",
	"TestVMGetsRequestedSettings",
	"TestVMHostname",
	"TestVMInQEMU",
	"TestVMKea",
	"TestVMMigrationTarget",
	"TestVMNotConnected",
	"TestVMSandboxGone",
	"TestVMSelections",
	"TestVMStartsWhileServerIsDown",
	"TestVMStartsWithoutLease",
	"TestVMWaitsForDisk",
	"TestVMWithExternalDHCP",
	"TestVMWithInvalidHostName",
}
