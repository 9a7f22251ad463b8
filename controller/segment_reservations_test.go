// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// rangesOfBoth opens the same range on both networks.
var rangesOfBoth = strings.TrimSuffix(openRange(""), "]") + ", " + edited(openRange("")[1:], "network: net", "network: second")

func inSecondZone(pod string) string { return edited(pod, "nodeName: n1", "nodeName: n2") }

func withIPv6(nad string) string { return edited(nad, `"type":"dhcp"`, `"type":"dhcp","ipv6":"auto"`) }

// setsWith returns the names of the address sets that have an address.
func (b *bench) setsWith(addr string) (names []string) {
	synctest.Wait()
	for _, set := range b.db.All().AddressSets {
		if set.Addresses.Has(addr) {
			names = append(names, set.Name)
		}
	}
	return names
}

func TestRecordReservesOnSegment(t *testing.T) {
	for name, pod := range map[string]string{
		"lease":          entryPod("ns", 2, hasLease),
		"static request": entryPod("ns", 2, asksOwn),
		"virtual IP":     entryPod("ns", 2, asksVirtual),
		"claim":          asGuest(entryPod("ns", 2, `"ip_addresses":[],"claims":{"addresses":["192.0.2.10"]}`), "2"),
	} {
		t.Run(name, func(t *testing.T) {
			inTwoZones(t, rangesOfBoth, func(one, two *bench) {
				g := one.startAdopter("ns", 1)
				g.adopt(10)
				g.stop()
				two.change(secondNAD(onFirstSegment))
				two.change(inSecondZone(onSecond(pod)))
				two.wantAddressesOfPorts("while the VM is stopped", "none", mac2)
				if got := two.m.Pod("ns", "p2").Annotations[podnet.Annotation]; !strings.Contains(got, "kept for the stopped VM ns/vm1") {
					t.Errorf("the entry doesn't name the VM: %s", got)
				}
				one.startAdopter("ns", 1).wantAdopted(10)
			})
		})
	}
}

func TestNetworksAdoptAtOnce(t *testing.T) {
	inTwoZones(t, rangesOfBoth, func(one, two *bench) {
		two.change(secondNAD(onFirstSegment))
		first, second := one.startAdopter("ns", 1), two.startAdopter("ns", 2, "nodeName: n1", "nodeName: n2", "ns/net", "ns/second")
		release := one.m.holdCreations()
		first.claim(10)
		second.claim(10)
		release()
		if first.entry().Adoption.Grants(hostAddr(10)) == second.entry().Adoption.Grants(hostAddr(10)) || len(one.m.records()) != 1 {
			t.Errorf("want one grant and one record, got %+v, %+v and %+v", first.entry().Adoption, second.entry().Adoption, one.m.records())
		}
	})
}

func TestGuestChoosesNothingOfOtherNetwork(t *testing.T) {
	neighbor := entryPod("ns", 2, `"ip_addresses":["192.0.2.2/24"],"gateway_ips":["192.0.2.200"]`)
	sb := &southboundFake{}
	configure := func(cfg *Config, _ *memory) { cfg.StaticRanges = edited(testRanges, "network: net", "network: second") }
	(&bench{zone: "z1", configure: configure, prepare: sb.use}).run(t, func(b *bench) {
		b.change(fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
		for _, addr := range []string{"192.0.2.2", "192.0.2.200"} {
			if !slices.Contains(b.setsWith(addr), policy.Network{Name: "net"}.PinnedAddresses().Name) {
				t.Errorf("the open guest may send from %s", addr)
			}
		}
		if !slices.ContainsFunc(b.db.All().ACLs, func(acl nbdb.ACL) bool { return strings.Contains(acl.Match, "192.0.2.10/31") }) {
			t.Error("the open guest may send from the static range")
		}
		for i, c := range [][2]string{{"192.0.2.2", "pod ns/p2 has it"}, {"192.0.2.10", "in a static range"}, {"192.0.2.200", "gateway"}} {
			sb.observe(b, fixture.MACBinding(i, c[0]))
			b.wantProblem("after ARP from "+c[0], c[1])
		}
		b.change(secondNAD(onFirstSegment + `"vlanID":7,`))
		if sets := b.setsWith("192.0.2.2"); len(sets) > 0 {
			t.Errorf("the address of a pod on another VLAN is in %v", sets)
		}
	}, fixture.LearningNAD, secondNAD(onFirstSegment), zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"), inSecondZone(onSecond(neighbor)))
}

// TestIPv6RangeOfOtherNetwork checks that a guest takes no address from another network's range on its segment.
func TestIPv6RangeOfOtherNetwork(t *testing.T) {
	for name, c := range map[string]struct{ firstFields, addr, want string }{
		"in the range":             {onFirstSegment, "2001:db8::10", mac2},
		"beside the range":         {onFirstSegment, "2001:db8::11", mac2 + " 2001:db8::11"},
		"before the networks meet": {"", "2001:db8::10", mac2 + " 2001:db8::10"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, testRanges, func(b *bench) {
				b.startAdopter("ns", 2, "ns/net", "ns/second").edit(func(e *podnet.Entry) {
					e.DHCP.IPv6 = true
					e.Addrs = []netip.Prefix{netip.MustParsePrefix(c.addr + "/64")}
				})
				b.change(withIPv6(secondNAD(onFirstSegment)))
				b.wantAddressesOfPorts("on one segment", "none", c.want)
				if c.firstFields == onFirstSegment { // Otherwise only the port's row shows that the guest came first.
					b.erase(true)
					b.wantAddressesOfPorts("after the loss of the database", "none", c.want)
				}
			}, fixture.NAD, withIPv6(secondNAD(c.firstFields)))
		})
	}
}

func TestRejectedAddressIsInNoSetOfOtherZone(t *testing.T) {
	for _, rejected := range [][2]string{{mac2, "192.0.2.1"}, {mac1, "192.0.2.2"}} {
		inTwoZones(t, "[]", func(one, two *bench) {
			one.change(secondNAD(onFirstSegment) + "\n---\n" + edited(everybody, "for: net", "for: second"))
			one.change(fixture.Pod("p1", mac1, "192.0.2.1/24"))
			two.change(inSecondZone(onSecond(fixture.Pod("p3", otherMAC, "192.0.2.3/24"))))
			one.change(onSecond(fixture.Pod("p2", rejected[0], rejected[1]+"/24")))
			if sets := two.setsWith(rejected[1]); len(sets) > 0 {
				t.Errorf("%v is in %v", rejected, sets)
			}
			one.change("- Pod ns/p1")
			if len(two.setsWith(rejected[1])) == 0 {
				t.Errorf("%v is in no set, although the holder is gone", rejected)
			}
		})
	}
}

func TestRejectedStationLeavesAddressOfNICInSets(t *testing.T) {
	inTwoZones(t, lifecycleRanges, func(one, two *bench) {
		two.change(everybody + "\n---\n" + inSecondZone(fixture.Pod("p3", otherMAC, "192.0.2.3/24")))
		g := one.startAdopter("ns", 1)
		g.adopt(10)
		g.edit(func(e *podnet.Entry) {
			e.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}}
			e.Stations = []podnet.Station{station(stationA, podnet.StateBound, 10)}
		})
		if !g.entry().Admission.HasConflict(stationA) {
			t.Error("the station's address is not rejected")
		}
		if len(two.setsWith("192.0.2.10")) == 0 {
			t.Error("the NIC's address is in no set of the other zone")
		}
	})
}

func TestNewNICOfTargetHoldsAddressInOtherZone(t *testing.T) {
	inTwoZones(t, "[]", func(one, two *bench) {
		one.change(fixture.VM("source", otherMAC, "192.0.2.3/24", podnet.StateBound))
		target := edited(entryPod("ns", 2, hasLease), `"broadcast":true`, `"state":"bound"`)
		two.change(inSecondZone(asTarget(target, "source")))
		one.change(entryPod("ns", 1, hasLease))
		one.wantAddressesOfPorts("in the older pod's zone", mac1, "none")
	})
}

func TestOlderPodOfOtherZoneDisplacesNoHolder(t *testing.T) {
	inTwoZones(t, "[]", func(one, two *bench) {
		one.change(entryPod("ns", 2, hasLease))
		two.change(inSecondZone(entryPod("ns", 1, hasLease)))
		two.wantAddressesOfPorts("in the older pod's zone", mac1, "none")
		if got := one.port("of the holder", "ns.net_ns_p2").Addresses[0]; got != mac2+" 192.0.2.10" {
			t.Errorf("the holder has %q", got)
		}
	})
}

func TestZonesAdmitVMAndCopyAtOnce(t *testing.T) {
	inTwoZones(t, "[]", func(one, two *bench) {
		one.change(secondNAD(onFirstSegment))
		two.change(inSecondZone(onSecond(edited(adopterPod("ns", 2), mac2, mac1))))
		two.stop() // It would tell the other zone of its port.
		one.change(adopterPod("ns", 1))
		one.wantAddressesOfPorts("during the ADDs", mac1, "none")
		two.wantAddressesOfPorts("during the ADDs", "none", mac1)

		restartZones(one, two, func() { // both ADDs end before a controller looks again
			for n := 1; n <= 2; n++ {
				adopter{b: one, namespace: "ns", name: fmt.Sprint("p", n)}.edit(func(e *podnet.Entry) { e.DHCP.State = podnet.StateOpen })
			}
		})
		one.wantAddressesOfPorts("in the older pod's zone", mac1, "none")
		two.wantAddressesOfPorts("in the other zone", "none", "none")
		if got := two.m.Pod("ns", "p2").Annotations[podnet.Annotation]; !strings.Contains(got, podevent.MACAddressInUse) {
			t.Errorf("the copy's entry has no rejection: %s", got)
		}
	})
}

// restartZones stops the controllers of inTwoZones, calls meanwhile, and starts new ones.
func restartZones(one, two *bench, meanwhile func()) {
	one.stop()
	two.stop()
	meanwhile()
	one.start()
	two.start()
	connectZones(one, two)
	time.Sleep(time.Minute)
	synctest.Wait()
}

func TestNoProposalFromOthersRangeOnSegment(t *testing.T) {
	for name, c := range map[string]struct {
		owner, segment string
		isProposed     bool
	}{
		"another namespace's range": {"bank", onFirstSegment, false},
		"the namespace's own range": {"ns", onFirstSegment, true},
		"a range on another VLAN":   {"bank", onFirstSegment + `"vlanID":7,`, true},
	} {
		t.Run(name, func(t *testing.T) {
			ranges := "[{network: second, range: 192.0.2.10-192.0.2.19, subnet: 192.0.2.0/24, namespaces: [" + c.owner + "]}]"
			withRanges(t, ranges, func(b *bench) {
				synctest.Wait()
				request := evidence.GrantRequest{Namespace: "ns", Pod: "p1", NADKey: "ns/net", Static: podnet.Static{Virtual: []netip.Addr{hostAddr(10)}}}
				review := b.loop.state.ReviewRequests([]evidence.GrantRequest{request})[0]
				if (*review.Refusal == "") != c.isProposed || review.LacksGrant != c.isProposed {
					b.t.Errorf("the refusal is %q, and LacksGrant is %t", *review.Refusal, review.LacksGrant)
				}
			}, fixture.NAD, secondNAD(c.segment), fixture.Pod("p1", mac1, "192.0.2.1/24"))
		})
	}
}
