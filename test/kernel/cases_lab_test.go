//go:build lab && kernel

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kernel

import (
	"flag"
	"os"
	"slices"
	"testing"
)

var (
	kernelFlag = flag.String("kernel", "", "the version of Linux; all versions by default")
	casesFlag  = flag.String("cases", "", "a pattern for the tests to run in the machine")
	pkgFlag    = flag.String("pkg", "", "the folder of a package whose tests run in place of the listed cases")
)

// listedCases are the cases of "make test-kernel". Between them they use each packet filter, nftables rule and netlink
// request of the product, except those for virtual functions, which test/vfio has. The tests without OVN come first,
// since they are the cheapest.
var listedCases = slices.Concat(
	// The DHCP client's filters, its link's flags and counters, and the identity of interfaces and namespaces.
	casesOf("./dhcp", "TestFilterLab", "TestOpenLinkLab", "TestSetUpLab", "TestNoCarrierLab", "TestSilenceLab", "TestKeeperLinkLab"),
	// Netns IDs, the device below an interface, and a changed lease's addresses and routes.
	casesOf("./dhcp/cnirpc", "TestWayOut", "TestAnotherInterface", "TestFollow"),
	// The filter on a guest's port, and its replacement during a flood.
	casesOf("./cniserver/watcher", "TestWatchLab", "TestForgeryLab", "TestFloodLab", "TestGoneLab", "TestStationsShareSocketLab"),
	// The sampler's filter for more addresses than the kernel has room for.
	casesOf("./internal/net/sampler", "TestLongListsLab"),
	// The filter of a capture, and the VLAN tags in auxiliary data.
	casesOf("./cniserver/internal/observers/capturing", "TestFilterLab"),
	// Address notifications from other namespaces.
	casesOf("./cniserver/internal/core/ipv6", "TestAddressEvents"),
	// The link settings and the nftables table that isolate the node's port.
	casesOf("./cniserver/internal/core/netdev", "TestIsolate", "TestIsolateBorrowed", "TestDisableIPStack"),
	// Addresses, routes, rules and MTU; the filter for copied replies.
	casesOf("./cniserver/internal/core/podif", "TestReconfigure", "TestReconfigureKeepsChanges", "TestCopyReplies"),
	// The nftables rules for IPv6, DHCP, fragments and rates.
	casesOf("./cniserver/internal/core/filter", "TestGuard/node's_end", "TestFragmentRules/node's_end", "TestRateRules/node's_end"),
	// nftables has had its egress hook since Linux 5.16.
	onNewKernels(casesOf("./cniserver/internal/core/filter", "TestApplyWritesWhatDiffers", "TestGuard/pod's_end", "TestFragmentRules/pod's_end", "TestRateRules/pod's_end", "TestRulesFollowRename", "TestOrdinaryTrafficRules", "TestRouterRules", "TestStationRules", "TestBroadcastReplyRules", "TestBackupFilter")),
	onNewKernels(casesOf("./test/e2e", "TestVirtualMAC")), // failovers with a virtual MAC address, and its rules
	// The filter of a port on standby, and the flush of its conntrack zone.
	onNewKernels(casesOf("./test/e2e", "TestSwitchover")),
	// Conntrack picks up the connections of a migrated guest.
	casesOf("./test/e2e", "TestConnectionsSurviveMigration"),
	// The rules that steer packets to a sibling.
	onNewKernels(casesOf("./test/e2e", "TestPodWithSeveralNICs")),
	casesOf("./test/e2e",
		"TestTaggedVLAN",              // lease, renewal and RELEASE
		"TestUplinkDevices",           // a bond and a VLAN device, and a RELEASE through the bridge
		"TestPolicedRelease",          // the filter that sees a RELEASE leave the node
		"TestPodsAnnounceAddresses",   // the same filter for announcements
		"TestRulesAtNodeEnd",          // nftables before the datapath
		"TestAuditGuards",             // the rules and filters of audit mode
		"TestTrunk",                   // the tc actions for VLANs
		"TestBondedGuest",             // the bonding driver in audit mode
		"TestCNIDHCPOnKernelDevices",  // the dhcp command
		"TestOffloadedTraffic",        // TCP, fragments and bandwidth
		"TestPortLimit",               // the port limit
		"TestBacklog",                 // bursts of broadcasts, and the warning about netdev_max_backlog
		"TestNodeIsSilent",            // the node's port and the node's end of a veth pair
		"TestPath/directory",          // attach and delete, with all that they set up
		"TestPolicies/untagged",       // policies
		"TestQoS",                     // DSCP and meters
		"TestVM",                      // a guest
		"TestStaticGuest",             // learning
		"TestSecondAddressKeepsLease", // the filter for a guest's ARP replies
		"TestNativeDHCP",              // answer: ovn, and the nftables rules for IPv4
		"TestMigration",               // migration
		"TestIPv6/VLAN",               // SLAAC
		"TestDHCPv6",                  // the filter for DHCPv6
		"TestRouter",                  // the rules for routed prefixes, the filter for forwarded packets, and the counters of flows
		"TestStaticAcrossZones",       // static and virtual IPs
		"TestStations",                // the filters and the nftables set for further stations
		"TestOverlay",                 // layer2
	),
	onNewKernels(casesOf("./test/e2e", "TestBondBootsOnSecondNIC")), // the copies of DHCP replies
)

// TestKernels runs the cases on each kernel, in one machine after the other.
func TestKernels(t *testing.T) {
	chosenVersions, err := chooseVersions(*kernelFlag)
	if err != nil {
		t.Fatal(err)
	}
	cases, err := chooseCases(listedCases, *pkgFlag, *casesFlag)
	if err != nil {
		t.Fatal(err)
	}
	if *pkgFlag != "" {
		err = checkPackage(os.DirFS(checkout), *pkgFlag, *casesFlag)
		if err != nil {
			t.Fatal(err)
		}
	}
	compiled := compile(t, cases)
	compiled.tools = cniPlugins(t)
	for _, version := range chosenVersions {
		t.Run(version, func(t *testing.T) { runCases(t, version, compiled, casesFor(version, cases)) })
	}
}

// cniPlugins returns folders with the CNI project's plugins, in the form of PATH. Those that only the tests in the
// machine can use are not among the programs of test/tools, but come from the same module.
func cniPlugins(t *testing.T) string {
	t.Helper()
	const plugins = "github.com/containernetworking/plugins/plugins/"
	common := output(t, "test/tools/build.sh", "bridge", "dhcp", "macvlan", "sbr", "tuning")
	further := t.TempDir()
	output(t, "go", "build", "-C", "test/tools/cni", "-ldflags=-s -w", "-o", further+"/", plugins+"main/vlan", plugins+"main/ipvlan", plugins+"meta/vrf")
	return common + ":" + further
}
