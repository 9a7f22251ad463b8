// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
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
