// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
)

// This file generates the histories in which the cluster shares its pool with outside hosts, and carries out their own acts.

// outsider describes a host outside the cluster, which runs from the start.
type outsider struct {
	// isStatic says that it has the pool's address with the index addr, and the server doesn't know. Otherwise it is a DHCP client.
	isStatic bool
	addr     int
	// machineID is that of an actor.
	machineID byte
}

func (o outsider) String() string {
	if o.isStatic {
		return fmt.Sprintf("An outside host has the static address %d.", o.addr+1)
	}
	return fmt.Sprintf("An outside host is a DHCP client with the machine ID %d.", o.machineID)
}

// outsideActs are the acts that need the real CNI calls, or are about their newcomers.
var outsideActs = []act{hangDaemon, hangDaemon, copyMACForPod, copyMACForVM, recreatePod, recreatePod, choosePoolAddress, forgetLeases, restartVM}

// newOutsideHistory returns a history with real CNI calls. It has no stations, whose ADD would need a grant.
func newOutsideHistory(seed uint64) history {
	r := rand.New(rand.NewPCG(seed, 2))
	h := newSite(r)
	h.seed, h.hasNoObservers, h.hasRealCalls, h.hasOldState, h.bystanders = seed, seed%4 == 0, true, false, 0
	h.policy.HasPool = h.policy.HasPool || oneIn(r, 2)
	for i := range h.clients {
		c := &h.clients[i]
		if c.kind == stationGuest || oneIn(r, 4) {
			c.kind = plainPod
		}
		c.hasReservation = !h.policy.HasPool || oneIn(r, 4)
		c.hasDerivedMAC = oneIn(r, 2)
	}
	for _, addr := range r.Perm(3)[:r.IntN(3)] {
		h.outsiders = append(h.outsiders, outsider{isStatic: true, addr: addr})
	}
	if !oneIn(r, 3) {
		h.outsiders = append(h.outsiders, outsider{machineID: oneOf[byte](r, 0, 200)})
	}
	var chosen []act
	for range 2 + r.IntN(2) {
		chosen = append(chosen, oneOf(r, acts...), oneOf(r, outsideActs...))
	}
	steps := 6
	hasRivals := oneIn(r, 3)
	if hasRivals {
		h.makeRivals(r)
		chosen, steps = []act{chosen[0], hangDaemon, cutUplink, cutUplink}, 2
		if !h.isAnswered && oneIn(r, 3) {
			h.learnsAll, h.clients[0].kind = true, staticGuest
			chosen = []act{chosen[0], choosePoolAddress, forgetLeases}
		}
	}
	for range steps {
		s := h.newStep(r, oneOf(r, chosen...))
		if s.act == hangDaemon && h.policy.LeaseTime <= longerLease {
			s.lasts += h.policy.LeaseTime
		}
		if hasRivals && oneIn(r, 2) {
			s.wait += h.policy.LeaseTime
		}
		h.steps = append(h.steps, s)
	}
	h.addStarts(r)
	for i, c := range h.clients {
		if c.kind == plainPod { // The other fields are about a guest's own DHCP client.
			h.clients[i] = actor{kind: plainPod, node: c.node, hasReservation: c.hasReservation, isQuiet: c.isQuiet, hasDerivedMAC: c.hasDerivedMAC}
		}
	}
	return h
}

// outsideHost is a running outsider, and what the judge knows about it.
type outsideHost struct {
	outsider
	*simnet.Client
	// addr is the address that it had at the last look. earlier are the clients that had that address before it.
	addr    netip.Addr
	earlier []*client
	// shared is when it has last shared its address with a workload, as it would have on a plain switch.
	shared time.Time
	// pinged is when the gateway has last sent it a ping, and pings how many it had received before.
	pinged time.Time
	pings  int
}

// startOutsiders returns when the hosts have their addresses. A DHCP client has a reservation if there is no pool.
func (j *judge) startOutsiders() {
	for _, o := range j.history.outsiders {
		habits := actor{machineID: o.machineID, probes: true}.habits()
		habits.Declines = true
		h := &outsideHost{outsider: o, Client: j.AddHost(j.NewMAC()).NewClient(habits, j.wake)}
		j.outside = append(j.outside, h)
		if o.isStatic {
			h.AddAddr(j.dhcp.Addrs[o.addr])
			continue
		}
		if !j.dhcp.HasPool {
			j.dhcp.Reserve(h.MAC, j.dhcp.Addrs[len(j.dhcp.Addrs)-1])
		}
		h.Restart()
		j.within(time.Minute, "the start of an outside host", func() bool { return h.Addr().IsValid() })
	}
}

// outsideHostAt returns the outside host that uses an address, or nil.
func (j *judge) outsideHostAt(addr netip.Addr) *outsideHost {
	for _, h := range j.outside {
		if addr.IsValid() && (h.Addr() == addr || h.Lease().Addr == addr) {
			return h
		}
	}
	return nil
}

// unusedOf returns those of some addresses that no host or workload uses or has leased.
func (j *judge) unusedOf(addrs []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool {
		return j.outsideHostAt(addr) != nil || slices.ContainsFunc(j.clients, func(c *client) bool { return j.has(c, addr) })
	})
}

// has reports whether a client uses an address, or has a lease or a port for it.
func (j *judge) has(c *client, addr netip.Addr) bool {
	return c.Client != nil && (c.Addr() == addr || j.hasLease(c, addr, time.Now())) || isListedFor(c, addr) || time.Now().Before(j.ledgers[c].grants[addr].Expires)
}

// copyMAC creates a pod that asks for the MAC address of an outside DHCP client, and deletes it after some time. It waits for its
// only ADD, during which the server must know the host: a node has no other way to find a host by its MAC address.
func (j *judge) copyMAC(isVM bool, n *clusterNode, patience time.Duration) {
	i := slices.IndexFunc(j.outside, func(h *outsideHost) bool { return !h.isStatic && j.dhcp.Backs(h.MAC, h.Addr()) })
	if i < 0 || !n.canAdd() || n.isCutOff || !j.dhcp.AreAll(simnet.Healthy) {
		return
	}
	j.copies++
	l := &launcher{name: fmt.Sprint("copy", j.copies), node: n}
	pod := l.newPod()
	if isVM {
		pod.Labels["vm.kubevirt.io/name"] = l.name
	}
	selectNetwork(pod, j.outside[i].MAC)
	j.api.Put(pod)
	hasReturned := false
	j.addOnce(l, func(_ netip.Addr, err error) {
		hasReturned = true
		if err == nil {
			j.after(patience, func() { j.end(&client{}, l) })
			return
		}
		j.api.Update(l.name, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodFailed })
	})
	for !hasReturned && j.verdict.rule == "" {
		j.pass(time.Second)
	}
}
