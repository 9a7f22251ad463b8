// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"strings"
)

// A suite is the set of tests of one make target. Each suite needs what the ones before it need.
type suite int

const (
	quick  suite = iota // all unit tests, and the main job end to end
	lab                 // tests with the race detector, other versions of OVN, and all DHCP servers and clients
	kube                // tests that also need the Kubernetes API, Helm, Multus or CNI plugins
	system              // tests that need a cluster or an emulator
	long                // tests that cost much for what they add, which don't run for every change
)

var suiteNames = []string{"quick", "lab", "kube", "system", "long"}

func parseSuite(name string) (suite, error) {
	i := slices.Index(suiteNames, name)
	if i < 0 {
		return 0, fmt.Errorf("the suite %q is none of %s", name, strings.Join(suiteNames, ", "))
	}
	return suite(i), nil
}

// target returns the make target that runs the suite.
func (s suite) target() string {
	if s == quick {
		return "test"
	}
	return "test-" + suiteNames[s]
}

// modules are the folders of the Go modules that have tests. The first is the product's.
var modules = []string{".", "./test/embed", "./deploy/image"}

// e2e is the only package whose tests differ in what they need.
const e2e = "./test/e2e"

// mainJobSkips matches the subtests of mainJob that need more than the suite quick provides.
const mainJobSkips = "^TestPath$/^Kubernetes$"

// mainJob lists the end-to-end tests of the suite quick, which runs them on the system's OVN alone. The other suites
// run them again, on both versions of OVN and with the race detector.
var mainJob = []string{
	"TestPath",                 // lease and release
	"TestAddWaitsForOVN",       // the network works when the ADD returns
	"TestRenewals",             // renewal, also across restarts
	"TestServerChangesAddress", // changed address
	"TestKilledDuringAdd",      // restart
	"TestPolicyFollowsAddress", // policy
	"TestQoS",                  // QoS
	"TestVM",                   // a guest
	"TestNativeDHCP",           // answer: ovn
	"TestStaticGuest",          // learning
	"TestMigration",            // migration
	"TestTracePackets",         // trace
}

// longest lists the end-to-end tests that keep a lab for minutes. They start before the others.
var longest = []string{"TestChaos", "TestFaults", "TestFaultsOfNewerSandbox", "TestFaultsOfVM", "TestRouter"}

// packageSuites, e2eSuites and interconnectTests name the tests that need more than the suite lab provides. Every test that they don't
// name is in the suite lab. longTests and sequentialPackages then move tests to the suite long. So each test with the build
// tag lab, or without a tag, is in exactly one of the suites lab, kube, system and long.
var (
	packageSuites = map[string]suite{
		"./api/v1":                 kube,
		"./controller/policy":      kube,
		"./cmd/internal/cli":       kube,
		"./internal/installation":  kube,
		"./internal/source/kube":   kube,
		"./cmd/internal/preflight": kube,
		"./networks":               kube,
		"./test/compat":            kube,
		"./test/embed":             kube,
		"./test/examples":          kube,
		"./test/grants":            kube,
		"./test/install":           kube,
		"./test/kube":              kube,
		"./test/bench":             system,
		"./test/cluster":           system,
		"./test/kernel":            system,
		"./test/vfio":              system,
	}
	e2eSuites = map[string]suite{
		"TestAnnotationWriteOutlastsOtherWriter": kube,
		"TestAPIServerRestarts":                  kube,
		"TestConcurrentAnnotationWriters":        kube,
		"TestCNIDHCPAddressChanges":              kube,
		"TestCNIDHCPAnnouncesAddresses":          kube,
		"TestCNIDHCPDaemon":                      kube,
		"TestCNIDHCPEndedAdd":                    kube,
		"TestCNIDHCPFQDN":                        kube,
		"TestCNIDHCPGonePods":                    kube,
		"TestCNIDHCPHostPrefix":                  kube,
		"TestCNIDHCPHostPrefixChanges":           kube,
		"TestCNIDHCPManyDels":                    kube,
		"TestCNIDHCPSocket":                      kube,
		"TestCNIDHCPTwoOnABridge":                kube,
		"TestCRDCommand":                         kube,
		"TestBrokenSegmentIsOneProblem":          kube,
		"TestChaos":                              kube,
		"TestClusterUserDefinedNetwork":          kube,
		"TestDeviceFromDRA":                      kube,
		"TestEtcdRestored":                       kube,
		"TestEventData":                          kube,
		"TestEvents":                             kube,
		"TestExternalDHCP":                       kube,
		"TestFirewallAsGateway":                  kube,
		"TestSharedPool":                         kube,
		"TestFrozenLeader":                       kube,
		"TestGrantChangesLoseNoPing":             kube,
		"TestGrantGuides":                        kube,
		"TestImportGuide":                        kube,
		"TestImportExample":                      kube,
		"TestIPv6Only":                           kube,
		"TestMissingKubeletAtStart":              kube,
		"TestMultus":                             kube,
		"TestNetworkStatus":                      kube,
		"TestNodeReadsFewPods":                   kube,
		"TestOwnAnnotation":                      kube,
		"TestPanicsInController":                 kube,
		"TestPath":                               kube,
		"TestChainedPlugins":                     kube,
		"TestPodReplacedDuringAdd":               kube,
		"TestPolicyLogging":                      kube,
		"TestProposedGrants":                     kube,
		"TestRebootWithoutAPI":                   kube,
		"TestRebuiltClusterKeepsMACs":            kube,
		"TestSelectionThroughMultus":             kube,
		"TestServerLosesManyLeases":              kube,
		"TestServices":                           kube,
		"TestSourceContract":                     kube,
		"TestSparseConditions":                   kube,
		"TestStaticAddresses":                    kube,
		"TestStatusFollowsTheNetwork":            kube,
		"TestStatus":                             kube,
		"TestTakenAddressWithoutAnswers":         kube,
		"TestVMSelections":                       kube,
		"TestVMWithExternalDHCP":                 kube,
		"TestWithoutEvents":                      kube,
		"TestWrongForm":                          kube,

		"TestMigrationByQEMU": system,
		"TestVMInQEMU":        system,
	}
)

// longTests names the tests and subtests of the suite long, as go test prints them. Every feature keeps a test with real
// parts in another suite.
var longTests = map[string][]string{
	"./test/compat": {"TestGoAPIFindsBreaks", "TestRenamingLosesNoPacket"},
	"./test/grants": {"TestEmbeddedController", "TestStatusHasOneWriter"},
	e2e: {
		// TestFaults has the same steps fail for a pod.
		"TestFaultsOfNewerSandbox",
		"TestFaultsOfVM",
		// TestBridgeComparison and the unit tests of trace remain.
		"TestLastingDrops",
		"TestRemediesForDrops",
		"TestRemediesInNetworkSettings",
		"TestRemedyForEndedLease",
		"TestTraceNamesMTU",
		// TestMaliciousGuest, TestPublishedSource and TestOpenPortLosesAddressOfOthers remain.
		"TestRenewalFromUnknownAddress",
		// TestPodWithSeveralNICs and TestStations remain.
		"TestAddressMovesToSibling",
		"TestGuestWithSeveralMACs",
		"TestGuestWithStrictReversePathFilter",
		"TestImportedGuestWithTwoNICs",
		// TestStaticGuestKeepsLease, TestUnusedLeaseIsReleased and the unit tests of cniserver/internal/guest remain.
		"TestAuditedGuestRegainsLease",
		"TestManyStaticGuestsKeepLeases",
		"TestMissedRenewal",
		"TestPausedGuestKeepsLease",
		"TestSitesRenewalForGuests",
		"TestStaticGuestKeepsLeaseOnLayer2",
		"TestStaticGuestRegainsLease",
		// TestARPIsDroppedWhilePingsPass remains.
		"TestFirstGuestStartsWhileARPIsDropped",
		// TestTrunk remains.
		"TestLargeTrunk",
		// TestConnectionsSurviveMigration remains.
		"TestMigrationRevivesCutConnection",
		// TestOpenPortRepliesOnlyFromItsAddresses remains.
		"TestConnectionSurvivesExpiredLease",
		// The unit tests of takeovers in cniserver/internal remain.
		"TestCutOffBackupTakesNoStationWithoutGateway",
		"TestCutOffMasterYieldsWithoutGateway",
		// Tests of the same kind remain: TestChaos/Kubernetes, TestKilledAtAnyMoment, TestVMInQEMU,
		// TestMigrationWithChangedNICs and TestMigrationBetweenZones.
		"TestChaos/directory",
		"TestCycles",
		"TestMigrationByQEMU",
		"TestMigrationWithChangedNICsBetweenZones",
		"TestLateMigrationWithoutGateway",
		"TestMigrationWithLateAddress",
		"TestMigrationWithLateController",
		"TestMigrationWithLateRecord",
		"TestSwitchoverAfterNewLease",
		"TestSwitchoverOfEachSource",
		// TestWithoutEvents declines addresses too, and TestEventData fails an ADD for one.
		"TestTakenAddressWithoutAnswers",
		// The remaining cases of TestLifecycle also restart each daemon, migrate the guests, and change their ranges.
		"TestLifecycle/closed_ranges",
		"TestLifecycle/controller_restart",
		"TestLifecycle/migration",
		"TestLifecycle/narrowed_ranges",
		"TestLifecycle/removed_ranges",
		// TestImportExample applies and changes a grant, and the controller's tests have the rules.
		"TestGrantChangesLoseNoPing",
		"TestProposedGrants",
		// TestGrantGuides, TestRouter and TestKeepalived remain.
		"TestFirewallAsGateway",
		"TestSharedPool",
		// TestBridgeComparison plays a few of these seeds.
		"TestBridgeComparisonOfManySeeds",
		// TestLeasesForOthersByRole remains, and TestRoleRules has the node's rules for each role.
		"TestDHCPRelayInPod",
		"TestDHCPServerInPod",
		"TestDHCPServerMigrates",
		// TestPodsAnnounceAddresses replaces pods too.
		"TestJobsReuseSmallPool",
		// These check advice of the policy guide. TestPolicies has the rules that it uses.
		"TestFirstPolicyAndOpenConnections",
		"TestFlowsOfReusedAddress",
		// TestKeepalived has failovers without a virtual MAC address, and TestBackupFilter has the backup's rules.
		"TestVirtualMAC",
		// TestAdoptedAddressFollowsFailover and TestStationFollowsLossOfZone remain.
		"TestKeepalivedWithAdoptedAddress",
		"TestMacvlanDeviceFollowsFailover",
		"TestStationFollowsFailover",
		// The suite quick runs these without the race detector, and the other suites run them on OVN 25.03.
		"TestMigration/23.03",
		"TestSwitchover/23.03",
		"TestNativeDHCP/23.03",
		"TestPath/directory",
		"TestStaticGuest/23.03",
		// The other suites run these on OVN 25.03, or with dnsmasq.
		"TestFixedAddress/Kea",
		"TestFixedAddress/dhcpd",
		"TestGuestHasAnotherAddress/23.03",
		"TestIPv6/default_OVN",
		"TestMaliciousGuest/23.03",
		"TestNativeDHCPWithOtherClients/23.03",
		"TestPolicies/default_OVN",
		// Cases with dnsmasq and Kea remain, and TestSitesUpgrade has ISC dhcpd.
		"TestSites/Kea/existing_lease,_reservations_only",
		"TestSites/dhcpd/existing_lease",
	},
	// The suite quick runs these without the race detector. Their packages' other tests start the same goroutines.
	"./controller": {
		"TestAdoptedAddressMigratesAfterItsRangeHasChanged",
		"TestAnyMistakenKey",
		"TestIncrementalMatchesFullSync",
		"TestKeptPortIsGuarded",
		"TestMigrationInAnyOrder",
		"TestMigrationInEveryOrder",
		"TestMistakeInAnotherItemHarmsNoVM",
		"TestObserverAgreesWithRows",
		"TestPolicyObjects",
		"TestPolicyObjectsFollowEveryChange",
		"TestPortOutlivesEvents",
		"TestRangeOfVirtualIPsIsShared",
		"TestRangesMoveIntoGrantsWithoutChangeOfPorts",
		"TestSlots",
	},
	"./dhcp":           {"TestDiskFull/refused,_always", "TestKeeperProperty6", "TestKeeperRefusedAlways"},
	"./internal/ovsdb": {"TestLargeMessages"},
	"./test/run":       {"TestEveryTestIsInExactlyOneSlowSuite"},

	// These check the tests' own parts, which many other tests use.
	"./nbdb":      {"TestFakeMatchesOVSDBServer"},
	"./test/kube": {"TestControlPlane", "TestMultus", "TestServerEndsByItself", "TestStopLeavesNothing"},
	"./test/lab":  {"TestCluster", "TestRelease", "TestTraffic", "TestVLAN"},

	"./test/bench":  {"TestEveryPart"},
	"./test/kernel": {"TestTaggedVLANOnOldestKernel"},
	"./test/vfio":   {"TestEmulatedMachine"}, // TestPlainHandoffs remains
}

// sequentialPackages start no goroutines, and the suite quick runs all their tests. Only the suite long links and runs
// them once more with the race detector.
var sequentialPackages = []string{
	"./cmd/internal/referencegen",
	"./cniserver/internal/adoption",
	"./cniserver/internal/cnierr",
	"./cniserver/internal/cniresult",
	"./cniserver/internal/sriov",
	"./cniserver/internal/stations",
	"./controller/internal/acllog",
	"./controller/internal/derive",
	"./controller/internal/derive/guests",
	"./controller/internal/derive/input",
	"./controller/internal/derive/learning",
	"./controller/internal/derive/nbrows",
	"./controller/internal/derive/netdef",
	"./controller/internal/derive/portrows",
	"./controller/internal/derive/switchrows",
	"./controller/internal/facts",
	"./controller/internal/problem",
	"./controller/internal/rowgroup",
	"./controller/internal/tenancy",
	"./deploy/valuesdoc",
	"./internal/records/adopted",
	"./internal/annotation/entry",
	"./internal/annotation/entryproblem",
	"./internal/annotation/networkstatus",
	"./internal/annotation/nodeaddr",
	"./internal/annotation/portaddr",
	"./internal/backoff",
	"./internal/config/nadconfig",
	"./internal/config/podnic",
	"./internal/config/selection",
	"./internal/config/staticrange",
	"./internal/ipamoption",
	"./internal/namedport",
	"./internal/net/ether",
	"./internal/packed",
	"./internal/parse/jsonobject",
	"./internal/parse/spelling",
	"./internal/plaintext",
	"./internal/podevent",
	"./podnet",
	"./status",
	"./test/behavior",
	"./test/bench/chart",
	"./test/bench/times",
	"./test/chaos",
	"./test/docs",
	"./test/imports",
	"./test/poll",
	"./test/seed",
	"./trace",
}

// suiteOf returns the least of the suites lab, kube and system that provides what a top-level test of a package needs. The
// test is in that suite unless it is in the suite long.
func suiteOf(pkg, test string) suite {
	if pkg == e2e && slices.Contains(interconnectTests, test) {
		return max(kube, e2eSuites[test])
	}
	if pkg == e2e {
		return max(lab, e2eSuites[test])
	}
	return max(lab, packageSuites[pkg])
}
