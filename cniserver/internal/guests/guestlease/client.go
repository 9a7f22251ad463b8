// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// renewalInterval is the minimum time between two checks for one client, however short its leases are.
	renewalInterval = 4 * time.Second
	// refusedInterval is the time between two checks of a refused address, whose reservation somebody may have corrected.
	refusedInterval = 3 * time.Minute
	// longestRetry is the longest time between two checks of a lease that the node could not renew.
	longestRetry = time.Minute
)

// Client is what the node knows about a guest or station besides its watcher.State. It does no I/O, and is not stored.
type Client struct {
	MAC net.HardwareAddr
	// Search finds a lease that the client has got while no daemon watched it.
	Search Search
	activity
	renewalPlan
	// attempts counts the checks that have ended, and retry is when the next may begin.
	attempts int
	retry    time.Time
	// ranOut is the end that the lease had when it ceased to be in force. A RELEASE can move the end in the state, but not this one.
	ranOut time.Time
	// cancel ends the check that is under way, and is nil if there is none.
	cancel context.CancelFunc
	// began is when the last check began, under any plan.
	began time.Time
	// isUsed says that the client has sent ARP from the address since then.
	isUsed bool
	// settled is when the client has finished probing for the address. Until then it would take the node's probe for a conflict.
	settled time.Time
	// atRisk is since when the entry has reported the unanswered renewals of this term as a risk, or the zero Time.
	atRisk time.Time
	// silentServer is the server for whose return the client waits, or nil.
	silentServer *dhcpservers.Server
	// offerOutdated is when to ask again what a refusing server offers, and offers counts those questions.
	offerOutdated time.Time
	offers        int
	// refused has the last few addresses that a server has refused for a guest that OVN answers. The guest may still use one.
	refused []netip.Addr
	// hasDuplicate says that the entry reports another host with the address, and suspectsRival that no check has looked for it.
	hasDuplicate, suspectsRival bool
}

// Follow makes the plan match the client's state. It tells the state whether there is a plan, so that such a lease ends only by a check.
func (c *Client) Follow(now time.Time, s *watcher.State) {
	plan := planRenewal(now, *s)
	c.follow(plan)
	*s, _ = Next(now, *s, Planned{HasCheck: plan.lease.Addr.IsValid()})
}

// Remove cancels the check of a station that has been removed. It returns a Client that has only the station's activity.
func (c *Client) Remove() *Client {
	c.follow(renewalPlan{})
	c.Search.close()
	return &Client{MAC: c.MAC, activity: c.activity}
}

func (c *Client) follow(plan renewalPlan) {
	isNew := !plan.isSameAs(c.renewalPlan)
	if isNew && c.cancel != nil {
		c.cancel()
	}
	if isNew {
		c.atRisk = time.Time{}
		c.offerOutdated = time.Time{}
		c.offers = 0
	}
	if isNew || plan.standing.IsVoid() != c.standing.IsVoid() || plan.startedOver.IsZero() != c.startedOver.IsZero() {
		c.attempts = 0
		c.silentServer = nil
		c.retry = c.began.Add(renewalInterval)
	}
	if isNew || plan.standing == standing.InForce || plan.standing == standing.Rejected {
		c.ranOut = time.Time{}
	}
	if plan.standing == standing.Overdue || plan.standing == standing.Void {
		c.ranOut = cmp.Or(c.ranOut, plan.lease.Expires)
	}
	c.renewalPlan = plan
}

// NoteARP records what a client's frame says about its leased address.
func (c *Client) NoteARP(o watcher.Observation) {
	switch arp, ok := o.Seen.(watcher.ARP); {
	case !ok:
	case arp.Sender == c.lease.Addr.Addr():
		c.isUsed = true
	case arp.Sender.IsUnspecified() && arp.Target == c.lease.Addr.Addr():
		c.settled = o.At.Add(SettleTime)
	}
}

// NoteDuplicate records whether the entry reports another host with the address.
func (c *Client) NoteDuplicate(isReported bool) {
	c.suspectsRival = isReported && (c.suspectsRival || !c.hasDuplicate)
	c.hasDuplicate = isReported
}

// NoteRisk records whether the entry reports the client's unanswered renewals as a risk. A check is then due before T2.
func (c *Client) NoteRisk(now time.Time, isReported bool) {
	c.atRisk = cmp.Or(c.atRisk, now)
	if !isReported {
		c.atRisk = time.Time{}
	}
}

// HasChecks reports whether a check of the lease's term is under way, or has ended without a renewal.
func (c *Client) HasChecks() bool { return c.cancel != nil || c.attempts > 0 }

// Due returns when the next check is to begin, or the zero Time. The client's ARP probes delay it by at most OwnClientTime.
func (c *Client) Due(s watcher.State, servers *dhcpservers.Table) time.Time {
	hasLapsed, wasRefused := c.standing.HasLapsed(), isRefused(c.standing, s)
	awaitsUse := hasLapsed && !wasRefused && !c.isUsed && c.attempts > 0
	if !c.lease.Addr.IsValid() || c.cancel != nil || awaitsUse {
		return time.Time{}
	}
	due, retry := c.due, c.retry
	if isUndisputed(c.standing, s) {
		due = duetime.Earliest(due, c.atRisk)
	}
	if c.silentServer != nil { // The client's next turn, or the server's return, makes the retry earlier.
		retry = duetime.Earliest(retry, duetime.Latest(servers.NextTurn(*c.silentServer, c.MAC.String()), c.began.Add(time.Second)))
	}
	at := duetime.Latest(due, retry)
	switch again := c.began.Add(refusedInterval); {
	case c.suspectsRival && !hasLapsed:
		at = duetime.Latest(due, c.began.Add(renewalInterval))
	case wasRefused && hasLapsed:
		at = duetime.Latest(at, again)
	case wasRefused:
		at = duetime.Latest(at, duetime.Earliest(again, c.lease.Expires))
	}
	return duetime.Earliest(duetime.Latest(at, c.settled), at.Add(OwnClientTime))
}

// Begin passes a new Check to start, which has to run it in the background. addrs are all addresses that the guest may have.
func (c *Client) Begin(now time.Time, s watcher.State, addrs []netip.Addr, start func(*Check) context.CancelFunc) {
	c.noteLease(now, s)
	check := &Check{leaseFacts: factsOf(now, s, c.attempts, c.hasStartedOver), plan: c.renewalPlan, lease: c.lease, mac: c.MAC, recorded: s.Renewal.Refusal}
	check.lease.Expires = duetime.Earliest(c.lease.Expires, c.ranOut)
	check.others = slices.DeleteFunc(addrs, func(addr netip.Addr) bool { return addr == c.lease.Addr.Addr() || !dhcp.IsHost(addr) })
	check.hasAsked = c.renewals.Count+c.requests.Count > 0
	check.knowsOffer = now.Before(c.offerOutdated)
	check.isFirst = c.attempts == 0 && c.rebindings.Count == 0
	check.suspectsRival = c.hasDuplicate
	c.began = now
	c.isUsed = false
	c.suspectsRival = false
	c.cancel = start(check)
}

// Finish sets the time of the next check, and returns the event for the client's state, or nil. s is nil for a removed station.
func (c *Client) Finish(now time.Time, s *watcher.State, check *Check, result watcher.Sighting) watcher.Sighting {
	c.cancel = nil
	_, isKept := result.(watcher.Kept)
	// The guest has not been asked since its RELEASE, NAK or DISCOVER.
	isOutdated := c.standing.IsVoid() && !check.plan.standing.IsVoid() || !c.startedOver.IsZero() && check.plan.startedOver.IsZero()
	if !check.plan.isSameAs(c.renewalPlan) || isKept && (isOutdated || check.hasOutlastedRefusedLease(now, *s)) {
		return nil
	}
	if slices.Contains(check.requests, unanswered) {
		c.noteLease(now, *s)
		c.rebindings = c.rebindings.With(c.began)
	}
	c.silentServer = nil
	if slices.Contains(check.tests, probe.No) {
		c.silentServer = &check.server
	}
	c.retry = now.Add(backoff.Delay(renewalInterval, longestRetry, c.attempts))
	if c.began.Before(c.lease.Expires) && !c.standing.HasLapsed() {
		c.retry = duetime.Earliest(c.retry, c.lease.Expires) // One check begins when the lease expires.
	}
	c.attempts++
	return withRefusal(result, c.refusalAfter(check))
}

// hasOutlastedRefusedLease reports whether a refused lease has ended during a check. Keeping the address would then erase the refusal.
func (c *Check) hasOutlastedRefusedLease(now time.Time, s watcher.State) bool {
	return !c.isEndOfRefusedLease() && factsOf(now, s, 0, false).isEndOfRefusedLease()
}

// refusalAfter returns the refusal to record after a check. It changes less and less often, because a server may offer another
// address each time, and each change costs a write of the pod.
func (c *Client) refusalAfter(check *Check) podnet.Refusal {
	got, recorded := check.refusal(), check.recorded
	switch {
	case !got.Server.IsValid():
		return recorded
	case got.Server != recorded.Server, got.Offered.IsValid() && !recorded.Offered.IsValid():
	case check.knowsOffer:
		return recorded
	case !got.Offered.IsValid() && got.Server != check.lease.Server:
		return recorded // Another server gets a single DISCOVER, which may have been lost.
	}
	c.offerOutdated = c.began.Add(backoff.Delay(refusedInterval, time.Hour, c.offers))
	c.offers++
	return got
}

func withRefusal(result watcher.Sighting, refusal podnet.Refusal) watcher.Sighting {
	switch result := result.(type) {
	case watcher.Kept:
		return watcher.Kept{Refusal: refusal}
	case watcher.RenewalEnded:
		result.Refusal = refusal
		return result
	}
	return result
}
