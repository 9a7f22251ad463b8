// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	addr, otherAddr   = "192.0.2.1", "192.0.2.2"
	addr6, otherAddr6 = "2001:db8::1", "2001:db8::2"
	duid              = "ff0000000100020000ab11"
	// idOfFirstMAC is the default client identifier of the MAC address that ends in 1.
	idOfFirstMAC = "010a0000000001"
)

// The younger workload is the one that comes first where a test has an order, so that age can't explain the result.
var (
	youngPod, oldPod     = client{name: "young", mac: 1}, client{name: "old", mac: 2, node: 1, age: 1}
	youngGuest, oldGuest = client{name: "young", mac: 1, isVM: true}, client{name: "old", mac: 2, node: 1, age: 1, isVM: true}

	asking = podnet.DHCPStatus{Broadcast: true}
	// booting is the state of a guest for which only the ADD has had a lease.
	booting = podnet.DHCPStatus{State: podnet.StateOpen}
)

func bound(clientID string) podnet.DHCPStatus {
	return podnet.DHCPStatus{State: podnet.StateBound, ClientID: clientID}
}

func withMAC(c client, mac byte) client {
	c.mac = mac
	return c
}

// conflict has two clients, of which only one can have addr, or a port if that is "". The other gets a problem with the reason.
type conflict struct {
	young, old   client
	addr, reason string
}

var conflicts = map[string]conflict{
	"address":                {youngPod.with(addr, bound("")), oldPod.with(addr, bound("")), addr, podevent.AddressInUse},
	"address of clones":      {youngGuest.with(addr, bound(duid)), oldGuest.with(addr, bound(duid)), addr, podevent.DHCPClientIDInUse},
	"IPv6 address of clones": {youngGuest.with(addr+" "+addr6, bound(duid)), oldGuest.with(otherAddr+" "+addr6, bound(duid)), addr6, podevent.AddressInUse},
	"MAC address":            {youngGuest.with(addr, booting), withMAC(oldGuest, 1).with(addr, booting), "", podevent.MACAddressInUse},
	"MAC address in the ADD": {youngPod.with("", asking), withMAC(oldPod, 1).with("", asking), "", podevent.MACAddressInUse},
	"client identifier":      {youngPod.with(addr, bound("6162")), oldPod.with(otherAddr, bound("6162")), "", podevent.DHCPClientIDInUse},
	"default identifier":     {youngPod.with(addr, bound("")), oldPod.with(otherAddr, bound(idOfFirstMAC)), "", podevent.DHCPClientIDInUse},
}

// holder returns the one client that has what both want. The other's entry must name it, and its own have no problem.
func (x conflict) holder(c *cluster) string {
	c.t.Helper()
	winner, loser := x.young, x.old
	if c.has(loser, x.addr) {
		winner, loser = loser, winner
	}
	if !c.has(winner, x.addr) || c.has(loser, x.addr) {
		c.fail("the rows are %+v and %+v, want one holder", c.rowOf(winner), c.rowOf(loser))
	}
	problems := c.problemsOf(loser)
	if len(problems) != 1 || problems[0].Reason != x.reason || problems[0].Fact.Holder.Pod != winner.name || len(c.problemsOf(winner)) > 0 {
		c.fail("want only %s for %s, with the holder %s", x.reason, loser.name, winner.name)
	}
	if x.reason == podevent.DHCPClientIDInUse && problems[0].Fact.Address.IsValid() {
		c.fail("the node of %s would decline the holder's lease", loser.name)
	}
	return winner.name
}

// keepsHolder checks that neither a restart nor the loss of the databases changes the holder.
func (x conflict) keepsHolder(c *cluster, want string) {
	c.t.Helper()
	for _, losesRows := range []bool{false, true} {
		for _, z := range c.zones {
			if losesRows {
				clear(z.rows)
			}
			z.restart()
		}
		settle(c.zones...)
		if got := x.holder(c); got != want {
			c.fail("after a restart, with lost rows: %t, the holder is %s, want %s", losesRows, got, want)
		}
	}
}

func inOneAndTwoZones(t *testing.T, name string, test func(t *testing.T, zones int)) {
	for zones := 1; zones <= 2; zones++ {
		t.Run(fmt.Sprintf("%s/zones=%d", name, zones), func(t *testing.T) { test(t, zones) })
	}
}

func TestZonesChooseOneHolder(t *testing.T) {
	for name, x := range conflicts {
		inOneAndTwoZones(t, name, func(t *testing.T, zones int) {
			restarted := map[string]bool{} // Most histories end in the same state.
			for history := range orders(append(rounds(zones), []step{reports(x.young)}, []step{reports(x.old)})...) {
				c := newCluster(t, zones)
				c.play(history...)
				settle(c.zones...)
				holder := x.holder(c)
				if end := c.annotations(); !restarted[end] {
					restarted[end] = true
					x.keepsHolder(c, holder)
				}
			}
		})
	}
}

// TestOriginalLosesNothing has an older pod want what a younger one has.
func TestOriginalLosesNothing(t *testing.T) {
	all := map[string]conflict{
		"the original boots":      {youngGuest.with(addr, podnet.DHCPStatus{State: podnet.StateOpen, ClientID: duid}), oldGuest.with(addr, bound(duid)), addr, podevent.DHCPClientIDInUse},
		"a pod's lease":           {youngPod.with(addr, bound("")), oldGuest.with(addr, bound(idOfFirstMAC)), addr, podevent.DHCPClientIDInUse},
		"a booting guest's lease": {youngGuest.with(addr, booting), oldGuest.with(addr, bound(idOfFirstMAC)), addr, podevent.DHCPClientIDInUse},
	}
	for name, x := range conflicts {
		if x.young.addrs != "" { // Until its ADD has ended, other zones can't tell that a pod has a port.
			all[name] = x
		}
	}
	for name, x := range all {
		for network := range networks {
			x.old.network = network
			inOneAndTwoZones(t, name+"/"+networks[network], func(t *testing.T, zones int) {
				for history := range orders(append(rounds(zones), []step{reports(x.old)})...) {
					c := newCluster(t, zones)
					c.play(reports(x.young))
					settle(c.zones...)
					for _, s := range history {
						c.play(s)
						if !c.has(x.young, x.addr) || c.has(x.old, x.addr) {
							c.fail("the rows are %+v and %+v", c.rowOf(x.young), c.rowOf(x.old))
						}
					}
					settle(c.zones...)
					x.keepsHolder(c, x.young.name)
					if got := c.observed(addr); !slices.Equal(got, []string{x.young.name}) {
						c.fail("an Observer gives the address to %v", got)
					}
				}
			})
		}
	}
}

// TestSharedClientIDWithoutSharedLease has a server that matches clients by MAC address.
func TestSharedClientIDWithoutSharedLease(t *testing.T) {
	for name, pair := range map[string][2]client{
		"clones":                          {youngGuest.with(addr, bound(duid)), oldGuest.with(otherAddr, bound(duid))},
		"clone with the original's MAC":   {youngGuest.with(addr, bound("")), oldGuest.with(otherAddr, bound(idOfFirstMAC))},
		"guest with a pod's identifier":   {youngPod.with(addr, bound("6162")), oldGuest.with(otherAddr, bound("6162"))},
		"clone beside a booting original": {youngGuest.with(addr, podnet.DHCPStatus{State: podnet.StateOpen, ClientID: duid}), oldGuest.with(otherAddr, bound(duid))},
	} {
		inOneAndTwoZones(t, name, func(t *testing.T, zones int) {
			for history := range orders(append(rounds(zones), []step{reports(pair[0])}, []step{reports(pair[1])})...) {
				c := newCluster(t, zones)
				c.play(history...)
				settle(c.zones...)
				for _, each := range pair {
					if !c.has(each, each.addrs) || len(c.problemsOf(each)) > 0 {
						c.fail("%s has the row %+v", each.name, c.rowOf(each))
					}
				}
			}
		})
	}
}

func TestCloneKeepsItsOtherAddresses(t *testing.T) {
	for _, id := range []string{duid, idOfFirstMAC} {
		c := newCluster(t, 2)
		clone := oldGuest.with(addr+" "+otherAddr6, bound(id))
		c.play(reports(youngGuest.with(addr+" "+addr6, bound(id))))
		settle(c.zones...)
		c.play(reports(clone))
		settle(c.zones...)
		if c.has(clone, addr) || !c.has(clone, otherAddr6) {
			c.fail("the clone has the row %+v", c.rowOf(clone))
		}
	}
}

// waysToLeave has what a node reports of a guest that no longer has a right to addr.
var waysToLeave = map[string]client{
	"lost":         youngGuest.with("", podnet.DHCPStatus{State: podnet.StateLost, Renewal: podnet.GuestRenewal{Lapsed: netip.MustParseAddr(addr)}}),
	"declined":     youngGuest.with("", booting),
	"moved":        youngGuest.with(otherAddr, bound(duid)),
	"fallen quiet": youngGuest.with(addr, podnet.DHCPStatus{State: podnet.StateOpen, ClientID: duid, Renewal: podnet.GuestRenewal{Used: true, Ending: "guest"}}),
}

// TestAddressNeverHasTwoPorts passes an address from a guest to another workload. A stopped controller is one whose steps come last.
func TestAddressNeverHasTwoPorts(t *testing.T) {
	namesAddress := func(p entryproblem.Problem) bool { return p.Fact.Address.IsValid() }
	for way, left := range waysToLeave {
		for kind, next := range map[string]client{"pod": oldPod.with(addr, bound("")), "clone": oldGuest.with(addr, bound(duid))} {
			inOneAndTwoZones(t, way+"/"+kind, func(t *testing.T, zones int) {
				for history := range orders(append(rounds(zones), []step{reports(left), reports(next)})...) {
					c := newCluster(t, zones)
					c.play(reports(youngGuest.with(addr, bound(duid))))
					settle(c.zones...)
					for _, s := range history {
						c.play(s)
						if c.has(left, addr) && c.has(next, addr) {
							c.fail("both ports have the address")
						}
						if slices.ContainsFunc(c.problemsOf(next), namesAddress) {
							c.fail("the new owner's node would decline the address")
						}
					}
					settle(c.zones...)
					if c.has(left, addr) || !c.has(next, addr) || len(c.problemsOf(next)) > 0 {
						c.fail("the rows are %+v and %+v", c.rowOf(left), c.rowOf(next))
					}
				}
			})
		}
	}
}

func TestWaitForStoppedZoneEnds(t *testing.T) {
	for name, end := range map[string]func(*cluster){
		"the controller returns": func(c *cluster) { settle(c.zones[0]) },
		"the VM stops":           func(c *cluster) { c.pods[youngGuest.name].Status.Phase = corev1.PodSucceeded },
		"the node dies": func(c *cluster) {
			c.nodes[0].Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2)
			next := oldPod.with(addr, bound(""))
			c.play(reports(youngGuest.with(addr, bound(duid))))
			settle(c.zones...)
			c.play(reports(waysToLeave["lost"]), reports(next))
			c.zones[1].restart()
			settle(c.zones[1])
			if problems := c.problemsOf(next); c.has(next, addr) || len(problems) != 1 || problems[0].Reason != podevent.AddressHeldInOtherZone {
				c.fail("the pod doesn't wait, or isn't told why")
			}
			end(c)
			settle(c.zones[1])
			if !c.has(next, addr) || len(c.problemsOf(next)) > 0 {
				c.fail("the pod still waits")
			}
		})
	}
}

// TestStoppedZoneHoldsNoAddressThatItHasGivenUp stops a controller only after it has changed the guest's row.
func TestStoppedZoneHoldsNoAddressThatItHasGivenUp(t *testing.T) {
	c := newCluster(t, 2)
	next := oldPod.with(addr, bound(""))
	for _, guest := range []client{youngGuest.with(addr, bound(duid)), waysToLeave["lost"]} {
		c.play(reports(guest))
		settle(c.zones...)
	}
	c.play(reports(next))
	settle(c.zones[1])
	if !c.has(next, addr) {
		c.fail("the pod waits")
	}
}

// TestEveryLoserNamesTheHolder has three claimants. The holder is the last by name, and one loser has a stronger claim than the other.
func TestEveryLoserNamesTheHolder(t *testing.T) {
	holder := client{name: "z", mac: 3}.with(addr, bound(""))
	for name, losers := range map[string][]client{
		"a weak claim": {client{name: "a", mac: 1, isVM: true}.with(addr, booting), client{name: "b", mac: 2, node: 1}.with(addr, bound(""))},
		"an older pod": {client{name: "a", mac: 1, age: 1}.with(addr, bound("")), client{name: "b", mac: 2, node: 1}.with(addr, bound(""))},
	} {
		inOneAndTwoZones(t, name, func(t *testing.T, zones int) {
			c := newCluster(t, zones)
			for _, each := range append([]client{holder}, losers...) {
				c.play(reports(each))
				settle(c.zones...)
			}
			for _, loser := range losers {
				if problems := c.problemsOf(loser); len(problems) != 1 || problems[0].Fact.Holder.Pod != holder.name {
					c.fail("the entry of %s doesn't name the holder", loser.name)
				}
			}
		})
	}
}
