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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

const openPort = mac1 + " 0.0.0.0/0"

// ovnkubeVM returns the pod of a virtual machine as ovnkube-node annotates it, which is without a DHCP status.
func ovnkubeVM(name, mac, address string) string {
	pod := strings.Replace(fixture.Pod(name, mac, address), `,"dhcp":{"broadcast":true}`, "", 1)
	return strings.Replace(pod, "  annotations:", "  labels: {vm.kubevirt.io/name: "+name+"}\n  annotations:", 1)
}

// TestLearnUnderOVNKubeNode checks that the port follows every change, although no node daemon opens it again.
func TestLearnUnderOVNKubeNode(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		for n, ip := range []string{"192.0.2.7", "192.0.2.8", "192.0.2.1"} {
			s.observe(b, fixture.MACBinding(n, ip))
			b.wantPort("after "+ip, mac1+" "+ip, openPort)
			b.wantProblem("after "+ip, "")
		}
	}, fixture.LearningNAD, ovnkubeVM("p1", mac1, "192.0.2.1/24"))
}

// TestOutdatedBindingUnderOVNKubeNode has a controller stop after it has written a learned address, and before it has
// removed the binding of the former one.
func TestOutdatedBindingUnderOVNKubeNode(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		synctest.Wait()
		b.stop()
		s.hear(podnet.LearnerPortName("net"), fixture.MACBinding(1, "192.0.2.1"))
		s.hear(podnet.LearnerPortName("net"), fixture.MACBinding(2, "192.0.2.7"))
		b.start()
		b.wantPort("after the restart", mac1+" 192.0.2.7", openPort)
		if len(s.observed) != 1 {
			t.Errorf("the learner knows %v", s.observed)
		}
	}, fixture.LearningNAD, ovnkubeVM("p1", mac1, "192.0.2.7/24"))
}

// TestNothingIsLearnedDuringOVNKubeADD has a binding of the machine's previous run. ovnkube-node waits for an entry without
// an address, so its ADD would time out if the controller wrote one.
func TestNothingIsLearnedDuringOVNKubeADD(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		s.observe(b, fixture.MACBinding(1, "192.0.2.7"))
		b.wantPort("during the ADD", mac1, openPort)
		b.m.set(t, ovnkubeVM("p1", mac1, "192.0.2.1/24"))
		time.Sleep(recallAfter)
		b.wantPort("after the ADD", mac1+" 192.0.2.1", openPort)
	}, fixture.LearningNAD, ovnkubeVM("p1", mac1, ""), fixture.Pod("p2", mac2, "192.0.2.2/24"))
}

// TestGuestsAreGuardedUnderOVNKubeNode checks that only its own port may send from a guest's address, although nothing
// ever confirms that address.
func TestGuestsAreGuardedUnderOVNKubeNode(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		check := func(ip string, want bool) {
			t.Helper()
			rows := b.db.All()
			forbidden := slices.ContainsFunc(rows.AddressSets, func(set nbdb.AddressSet) bool {
				return set.ExternalIDs["k8s.ovn.org/name"] == "pinnedAddresses" && set.Addresses.Has(ip)
			})
			allowed := slices.ContainsFunc(rows.ACLs, func(acl nbdb.ACL) bool {
				return strings.Contains(acl.Match, port1) && strings.Contains(acl.Match, "{"+ip+"}")
			})
			if forbidden != want || allowed != want {
				t.Errorf("%s is forbidden to guests: %v, and allowed to its port: %v; want %v for both", ip, forbidden, allowed, want)
			}
		}
		synctest.Wait()
		check("192.0.2.1", true)
		s.observe(b, fixture.MACBinding(1, "192.0.2.7"))
		check("192.0.2.7", true)
		check("192.0.2.1", false)
	}, fixture.LearningNAD, ovnkubeVM("p1", mac1, "192.0.2.1/24"))
}

// TestLearnAnnotationOfRenderedNAD has the NAD that OVN-Kubernetes renders from a ClusterUserDefinedNetwork. It has the
// network's annotations, but no key learn.
func TestLearnAnnotationOfRenderedNAD(t *testing.T) {
	rendered := func(learn string) string {
		return strings.Replace(fixture.NAD, "name: net}", `name: net, annotations: {ovn-dhcp-ipam/learn: "`+learn+`"},
  ownerReferences: [{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, name: net, uid: u, controller: true}]}`, 1)
	}
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		wantLearners := func(when string, want int) {
			t.Helper()
			synctest.Wait()
			if got := len(b.db.All().Routers); got != want {
				t.Errorf("%s: %d learners, want %d", when, got, want)
			}
		}
		wantLearners("with auto", 0)
		b.m.set(t, rendered("all"))
		wantLearners("with all", 1)
		b.wantProblem("with all", "")
		b.m.set(t, rendered("al"))
		wantLearners("with a misspelled value", 0)
		b.wantProblem("with a misspelled value", `annotation ovn-dhcp-ipam/learn: Invalid value: "al"`)
		b.wantPort("with a misspelled value", mac1+" 192.0.2.1", openPort)
	}, rendered("auto"), ovnkubeVM("p1", mac1, "192.0.2.1/24"))
}

// arp has the guest of pod pN broadcast ARP from an address, and lets a second pass.
func (s *southboundFake) arp(b *bench, n int, ip string) {
	now := time.Now()
	s.observe(b, sbdb.MACBinding{UUID: now.String(), MAC: guestMAC(n), IP: netip.MustParseAddr(ip), Time: now})
	time.Sleep(time.Second)
}

func guestMAC(n int) string { return fmt.Sprintf("0a:00:00:00:00:%02d", n) }

// wantGuests checks the addresses of the pods p1, p2 and so on, in their entries and their ports.
func (b *bench) wantGuests(when string, ips ...string) {
	b.t.Helper()
	for i, ip := range ips {
		name := fmt.Sprint("p", i+1)
		if got := b.port(when, "ns.net_ns_"+name).Addresses[0]; got != guestMAC(i+1)+" "+ip {
			b.t.Errorf("%s: the port of %s has %q, want %s", when, name, got, ip)
		}
		if got := b.m.Pod("ns", name).Annotations[podnet.Annotation]; !strings.Contains(got, `"ip_addresses":["`+ip+`/24"]`) {
			b.t.Errorf("%s: the entry of %s is %s, want %s", when, name, got, ip)
		}
	}
}

// startWithThreeGuests runs a test in which the guest of pod pN has the address 192.0.2.N.
func startWithThreeGuests(t *testing.T, test func(b *bench, s *southboundFake)) {
	objects := []string{fixture.LearningNAD}
	for n := 1; n <= 3; n++ {
		objects = append(objects, ovnkubeVM(fmt.Sprint("p", n), guestMAC(n), fmt.Sprintf("192.0.2.%d/24", n)))
	}
	startWithSouthbound(t, test, objects...)
}

// TestGuestsExchangeAddresses has a DHCP server that has lost its leases give the guests each other's addresses.
func TestGuestsExchangeAddresses(t *testing.T) {
	for name, leases := range map[string][]string{
		"two":   {"192.0.2.2", "192.0.2.1"},
		"three": {"192.0.2.2", "192.0.2.3", "192.0.2.1"},
	} {
		t.Run(name, func(t *testing.T) {
			startWithThreeGuests(t, func(b *bench, s *southboundFake) {
				for i, ip := range leases {
					s.arp(b, i+1, ip)
				}
				time.Sleep(4 * recallAfter)
				b.wantGuests("after the exchange", leases...)
				b.wantProblem("after the exchange", "")
			})
		})
	}
}

// TestHolderKeepsItsAddress has p1 claim the address of p2, which shows no sign of having taken that of p1 in its place.
func TestHolderKeepsItsAddress(t *testing.T) {
	for name, ofHolder := range map[string][]string{
		"silent":                  nil,
		"alias in another subnet": {"198.51.100.1"},
		"address of a third":      {"192.0.2.3"},
		"back at its own address": {"192.0.2.2", "192.0.2.1", "192.0.2.2"},
	} {
		t.Run(name, func(t *testing.T) {
			startWithThreeGuests(t, func(b *bench, s *southboundFake) {
				for _, ip := range ofHolder {
					s.arp(b, 2, ip)
				}
				s.arp(b, 1, "192.0.2.2")
				time.Sleep(4 * recallAfter)
				b.wantGuests("after the claim", "192.0.2.1", "192.0.2.2", "192.0.2.3")
				b.wantProblem("after the claim", "pod ns/p2 has it. If the DHCP server has leased it to this guest, restart that pod or its VM")
				b.change("- Pod ns/p2")
				time.Sleep(time.Minute)
				b.wantGuests("when the holder is gone", "192.0.2.2")
			})
		})
	}
}

// TestGuestWithAliases checks that the entry stays on the lease once the guest has shown that it still has that address.
func TestGuestWithAliases(t *testing.T) {
	aliases := []string{"192.0.2.7", "192.0.2.8"}
	startWithThreeGuests(t, func(b *bench, s *southboundFake) {
		for _, lease := range []string{"192.0.2.1", "192.0.2.9", "192.0.2.1"} {
			for _, ip := range slices.Concat([]string{lease}, aliases, []string{lease}) {
				s.arp(b, 1, ip)
			}
			for range 12 {
				for _, alias := range aliases {
					s.arp(b, 1, alias)
					b.wantGuests("after ARP from "+alias, lease)
				}
				time.Sleep(time.Minute)
				b.wantGuests("a minute later", lease)
				b.wantProblem("a minute later", "")
				s.arp(b, 1, lease)
			}
		}
	})
}

// TestLeaseReturnsToLeftAddress has a lease change to an address that looks like an alias, because the guest has used it and
// then gone back. The guest sends ARP from it only once.
func TestLeaseReturnsToLeftAddress(t *testing.T) {
	startWithThreeGuests(t, func(b *bench, s *southboundFake) {
		for _, ip := range []string{"192.0.2.7", "192.0.2.1", "192.0.2.7"} {
			s.arp(b, 1, ip)
		}
		time.Sleep(4*time.Minute + recallAfter)
		b.wantGuests("when the former address has been silent", "192.0.2.7")
		s.arp(b, 1, "192.0.2.1")
		b.wantGuests("after the next change", "192.0.2.1")
	})
}

// TestLeaseChangesAfterMigration has OVN go on announcing the address with which the guest has arrived.
func TestLeaseChangesAfterMigration(t *testing.T) {
	target := edited(ovnkubeVM("p1", mac1, "192.0.2.1/24"), "labels: {", "labels: {kubevirt.io/migrationJobUID: u, ")
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		b.m.annotate("ns", "p1", "kubevirt.io/migration-target-ready-timestamp", "now")
		synctest.Wait()
		s.arp(b, 1, "192.0.2.7")
		time.Sleep(30 * time.Second)
		s.arp(b, 1, "192.0.2.1")
		b.wantGuests("after OVN's last announcement", "192.0.2.7")
		time.Sleep(time.Minute)
		s.arp(b, 1, "192.0.2.1")
		b.wantGuests("after the guest's own ARP", "192.0.2.1")
	}, fixture.LearningNAD, target)
}
