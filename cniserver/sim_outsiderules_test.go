// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These are the judge's further rules for the histories with outside hosts and real CNI calls.

const (
	// pingPause is the time between two pings to an outside host. It is longer than the gateway tries to resolve an address.
	pingPause = 5 * time.Second
	// arpCacheTime is how long the gateway may go on sending to a workload that has left an address.
	arpCacheTime = time.Minute
	// promptTime is how long a newcomer may wait for a working address. After an outage, it may first wait as long for its next attempt.
	promptTime = 70 * time.Second
	// exchangeTime is how much earlier a lease may end for its client, which counts from its first REQUEST (RFC 2131, 4.4.1).
	exchangeTime = 45 * time.Second
	// holderTime is how much of a holder's lease a newcomer may have to wait for.
	holderTime = 5 * time.Minute
)

// checkOutsideHost checks that no workload gets an outside host's address, and that the gateway's pings reach the host.
func (j *judge) checkOutsideHost(h *outsideHost) {
	addr := h.Addr()
	if addr != h.addr {
		h.addr, h.pinged, h.pings = addr, time.Now(), -1 // The first ping waits for the host's announcement.
		h.earlier = slices.DeleteFunc(slices.Clone(j.clients), func(c *client) bool { return !j.has(c, addr) })
	}
	if !addr.IsValid() {
		return
	}
	for _, c := range j.clients {
		// On a plain switch too, a guest's own client takes whatever the server offers it.
		hasChosen := c.kind != plainPod && !j.isAnswered && c.added != addr
		switch {
		case slices.Contains(h.earlier, c) && j.has(c, addr), c.runs() && c.Addr() == addr && hasChosen:
			h.shared = time.Now()
		case c.runs() && c.Addr() == addr && c.works():
			j.fail("no workload is given the address of an outside host", "%s sends from %s", c.name, j.nameOf(addr))
		}
	}
	if time.Since(h.pinged) < pingPause {
		return
	}
	if h.CountPings() == h.pings && h.pinged.Sub(h.shared) > arpCacheTime {
		j.fail("an outside host loses no traffic to a workload", "a ping to %s has not arrived", j.nameOf(addr))
	}
	h.pinged, h.pings = time.Now(), h.CountPings()
	j.Gateway.SendPing(addr)
}

// checkOutsideLease checks that nobody but an outside host requests, declines or releases a lease in its name.
func (j *judge) checkOutsideLease(x simnet.Exchange) {
	if !slices.ContainsFunc(j.outside, func(h *outsideHost) bool { return h.MAC.String() == x.Client }) {
		return
	}
	j.logExchange("outside", x)
	if !x.IsByClient && x.Request != dhcpv4.MessageTypeDiscover {
		j.fail("an outside host loses no lease to a workload", "the server has got a %s for %s in the host's name", x.Request, j.nameOf(x.Addr))
	}
}

// checkNewcomer checks that a new workload soon has a working address, if the pool has a free one.
func (j *judge) checkNewcomer(c *client) {
	const rule = "a newcomer gets a working address promptly"
	l := j.ledgers[c]
	l.hasWorked = l.hasWorked || c.Client != nil && c.works()
	if l.hasWorked {
		j.lasts(0, rule, c, false)
		return
	}
	isServed := c.home.node.canAdd() && j.haveControllers() && !c.home.node.isCutOff && j.dhcp.AreAll(simnet.Healthy)
	isAsking := !c.isBooting && !c.isPaused && !c.isUnplugged && !slices.ContainsFunc(j.twins, c.hasMACIn)
	free := j.unusedOf(j.dhcp.Available(c.mac))
	isDue := isServed && isAsking && len(free) > 0 && !j.mayWait(c)
	l.wasHindered = l.wasHindered || !isDue
	limit := promptTime
	if l.wasHindered {
		limit *= 2
	}
	l.hasMetUnnoticedOutage = l.hasMetUnnoticedOutage || j.isHolderCutOffUnnoticed(c)
	if l.hasMetUnnoticedOutage {
		limit += newaddress.DecisionTime
	}
	if j.lasts(limit, rule, c, isDue) {
		j.fail(rule, "%s has none after %v, although the server would grant it %s; its entry reports %v", c.name, limit, j.nameOf(free[0]), j.reasonsOf(c))
	}
}

// isHolderCutOffUnnoticed reports whether a new guest's address is held by a guest whose node has lost its VLAN, and doesn't say so. No other
// node can tell that from a node that is about to end the address. A pod's ADD doesn't wait for either.
func (j *judge) isHolderCutOffUnnoticed(c *client) bool {
	return c.kind != plainPod && j.other(c, func(other *client) bool {
		isHolder := other.kind != plainPod && isListedFor(other, j.ledgers[c].latest)
		return isHolder && other.home.node.isCutOff && !slices.Contains(j.reasonsOf(other), podevent.SiteUnreachable)
	}) != nil
}

// mayWait reports whether a newcomer has a reason to go without a working address. No node can tell whether an address is reserved, so
// it waits for a holder that is about to lose its lease.
func (j *judge) mayWait(c *client) bool {
	l := j.ledgers[c]
	if c.Client != nil && c.kind != plainPod && c.Addr().IsValid() && !(l.hasMetHolder && c.Addr() == c.added) {
		return true // On a switch too, a guest takes an address for which nobody has answered, and then keeps it.
	}
	return j.other(c, func(other *client) bool {
		g, wasGranted := j.ledgers[other].grants[l.latest]
		left := time.Until(g.Expires)
		isEnding := left < holderTime && (left > 0 || !other.home.node.isCutOff && !other.home.node.isDown && !j.history.learnsAll)
		return j.dhcp.Confuses(c.mac, other.mac) || other.kind != plainPod && isListedFor(other, l.latest) && wasGranted && isEnding
	}) != nil
}

// noteStart records whether another workload would have answered for the address with which a client's ADD has just returned.
func (j *judge) noteStart(c *client) {
	j.ledgers[c].hasMetHolder = j.other(c, func(other *client) bool {
		return other.runs() && other.Addr() == c.added && other.works() && !other.isPaused && !other.home.node.isCutOff
	}) != nil
}

// checkPodLease checks that a pod has its address for as long as its lease lasts, and no longer, whatever its daemon does.
func (j *judge) checkPodLease(c *client) {
	l := j.ledgers[c]
	addr, before := c.Addr(), l.configured
	l.configured = addr
	if late := time.Since(l.grants[addr].Expires); addr.IsValid() && late > writeTime {
		j.fail("no pod keeps an address after its lease has ended", "%s still has %s after %v", c.name, j.nameOf(addr), late.Round(time.Second))
	}
	if left := time.Until(l.grants[before].Expires); before.IsValid() && !addr.IsValid() && c.home.node.isDown && left > exchangeTime {
		j.fail("a pod loses no leased address to a stopped daemon", "%s has lost %s with %v left", c.name, j.nameOf(before), left.Round(time.Second))
	}
}
