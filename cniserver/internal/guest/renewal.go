// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// renewalInterval is the minimum time between two checks for one client, however short its leases are.
	renewalInterval = 4 * time.Second
	// refusedInterval is the time between two checks of a refused address, whose reservation somebody may have corrected.
	refusedInterval = 3 * time.Minute
	// leaseCheckTimeout allows for two unanswered requests on both ways to the server, and for two tests of it.
	leaseCheckTimeout = 90 * time.Second
	// repeatedReleaseTimeout bounds the RELEASE that a DEL repeats for a guest.
	repeatedReleaseTimeout = 3 * time.Second
	// ownClient stands for the guest itself, in place of a station's MAC address.
	ownClient = ""
)

// renewalProgress is how far the node has got with the renewalPlan of a guest or station.
type renewalProgress struct {
	renewalPlan
	// attempts counts the checks that have ended, and retry is when the next may begin.
	attempts int
	retry    time.Time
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
	// hasDuplicate says that the entry reports another host with the address, and suspectsRival that no check has followed that up.
	hasDuplicate, suspectsRival bool
}

// clients returns the states of the guest's own lease and of its stations' leases.
func (p *guestPort) clients() map[string]*watcher.State {
	if p.stations == nil {
		return map[string]*watcher.State{ownClient: &p.state}
	}
	clients := p.stations.Leases()
	clients[ownClient] = &p.state
	return clients
}

// updateRenewal makes the port's plans match its state. A lease with a plan ends only by decideLease.
func (p *guestPort) updateRenewal() {
	clients := p.clients()
	if p.renewals == nil {
		p.renewals = map[string]*renewalProgress{}
	}
	for client, r := range p.renewals {
		if clients[client] == nil {
			r.follow(renewalPlan{})
			delete(p.renewals, client)
		}
	}
	for client, s := range clients {
		if p.renewals[client] == nil {
			p.renewals[client] = &renewalProgress{}
		}
		plan := planRenewal(*s)
		p.renewals[client].follow(plan)
		s.Renewal.Pending = plan.lease.Addr.IsValid()
	}
}

func (r *renewalProgress) follow(plan renewalPlan) {
	isNew := !plan.isSameAs(r.renewalPlan)
	if isNew && r.cancel != nil {
		r.cancel()
	}
	if isNew {
		r.atRisk = time.Time{}
		r.offerOutdated = time.Time{}
		r.offers = 0
	}
	if isNew || plan.isVoid != r.isVoid {
		r.attempts = 0
		r.silentServer = nil
		r.retry = r.began.Add(renewalInterval)
	}
	r.renewalPlan = plan
}

// noteARP records what a client's frame says about its leased address.
func (p *guestPort) noteARP(client string, o watcher.Observation) {
	r := p.renewals[client]
	arp, ok := o.Seen.(watcher.ARP)
	switch {
	case !ok || r == nil:
	case arp.Sender == r.lease.Addr.Addr():
		r.isUsed = true
	case arp.Sender.IsUnspecified() && arp.Target == r.lease.Addr.Addr():
		r.settled = o.At.Add(settleTime)
	}
}

// onRecordedProblems makes a client's check due while the entry reports its unanswered renewals as a risk. Only a grant ends that
// risk, and the client's own next request can be hours away. The problems' times are by the Keeper's clock.
func (p *guestPort) onRecordedProblems(now time.Time, problems []entryproblem.Problem) {
	own := p.renewals[ownClient]
	hasDuplicate := slices.ContainsFunc(problems, func(found entryproblem.Problem) bool { return found.Reason == podevent.DuplicateAddress })
	own.suspectsRival = hasDuplicate && (own.suspectsRival || !own.hasDuplicate)
	own.hasDuplicate = hasDuplicate
	for client, s := range p.clients() {
		r := p.renewals[client]
		switch {
		case r == nil:
		case len(problems) > 0 && p.describeClient(now, client, s).HasRenewalRisk(problems):
			r.atRisk = cmp.Or(r.atRisk, now)
		default:
			r.atRisk = time.Time{}
		}
	}
}

// nextCheckTime returns when the next check is to begin, or the zero Time. The client's ARP probes delay it by at most ownClientTime.
func (r *renewalProgress) nextCheckTime(retry time.Time) time.Time {
	awaitsUse := r.hasLapsed && !r.wasRefused && !r.isUsed && r.attempts > 0
	if !r.lease.Addr.IsValid() || r.cancel != nil || awaitsUse {
		return time.Time{}
	}
	due := r.due
	if r.isRoutine {
		due = duetime.Earliest(due, r.atRisk)
	}
	at := latest(due, retry)
	switch again := r.began.Add(refusedInterval); {
	case r.suspectsRival && !r.hasLapsed:
		at = latest(due, r.began.Add(renewalInterval))
	case r.wasRefused && r.hasLapsed:
		at = latest(at, again)
	case r.wasRefused:
		at = latest(at, duetime.Earliest(again, r.lease.Expires))
	}
	return duetime.Earliest(latest(at, r.settled), at.Add(ownClientTime))
}

// retryTime returns when a client may repeat its check. The next turn at a silent server, or that server's return, makes it earlier.
func (g *guestPorts) retryTime(p *guestPort, client string) time.Time {
	r := p.renewals[client]
	if r.silentServer == nil {
		return r.retry
	}
	turn := g.servers.NextTurn(*r.silentServer, p.macOf(client).String())
	return duetime.Earliest(r.retry, latest(turn, r.began.Add(time.Second)))
}

func (p *guestPort) macOf(client string) net.HardwareAddr {
	mac, _ := net.ParseMAC(cmp.Or(client, p.record.MAC)) // Both were checked when they were recorded.
	return mac
}

// advanceRenewal starts the checks of leases that are due.
func (g *guestPorts) advanceRenewal(p *guestPort, now time.Time) (next time.Time) {
	if p.awaited {
		return next
	}
	for client, s := range p.clients() {
		if at := p.renewals[client].nextCheckTime(g.retryTime(p, client)); isDue(now, at) {
			g.startLeaseCheck(p, now, client, *s)
		} else {
			next = duetime.Earliest(next, at)
		}
	}
	return next
}

func (g *guestPorts) startLeaseCheck(p *guestPort, now time.Time, client string, s watcher.State) {
	r := p.renewals[client]
	r.began = now
	r.isUsed = false
	plan := r.renewalPlan
	asked := p.activityOf(now, client, &s)
	c := &leaseCheck{leaseFacts: factsOf(now, s, r.attempts, asked.hasStartedOver), lease: plan.lease, others: p.otherAddresses(plan.lease.Addr.Addr())}
	c.hasAsked = asked.renewals.Count+asked.requests.Count > 0
	c.mac = p.macOf(client)
	c.knowsOffer = now.Before(r.offerOutdated)
	c.isFirst = r.attempts == 0
	c.suspectsRival = r.hasDuplicate
	r.suspectsRival = false
	r.cancel = g.startWithTimeout(p, leaseCheckTimeout, func(ctx context.Context, a state.Attachment) {
		result := g.runLeaseCheck(ctx, a, c)
		g.finish(p, func(now time.Time) {
			r.cancel = nil
			p.updateRenewal()
			_, isKept := result.(watcher.Kept)
			isOutdated := isKept && r.isVoid && !plan.isVoid // The guest has not been asked since its RELEASE or NAK.
			if !plan.isSameAs(r.renewalPlan) || isOutdated {
				return
			}
			if slices.Contains(c.requests, unanswered) {
				p.noteUnansweredCheck(now, r.began, client)
			}
			r.silentServer = nil
			if slices.Contains(c.tests, probe.No) {
				r.silentServer = &dhcpservers.Server{Segment: a.Segment(), Addr: c.lease.Server}
			}
			p.finishLeaseCheck(now, client, withRefusal(result, r.refusalAfter(c, s.Renewal.Refusal)))
		})
	})
}

// refusalAfter returns the refusal to record after a check. It changes less and less often, because a server may offer another
// address each time, and each change costs a write of the pod.
func (r *renewalProgress) refusalAfter(c *leaseCheck, recorded podnet.Refusal) podnet.Refusal {
	got := c.refusal()
	switch {
	case !got.Server.IsValid():
		return recorded
	case got.Server != recorded.Server, got.Offered.IsValid() && !recorded.Offered.IsValid():
	case c.knowsOffer:
		return recorded
	case !got.Offered.IsValid() && got.Server != c.lease.Server:
		return recorded // Another server gets a single DISCOVER, which may have been lost.
	}
	r.offerOutdated = r.began.Add(backoff.Delay(refusedInterval, time.Hour, r.offers))
	r.offers++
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

// otherAddresses returns the IPv4 addresses that the guest may have besides a leased one, or in its place.
func (p *guestPort) otherAddresses(leased netip.Addr) []netip.Addr {
	others := []netip.Addr{p.state.Claim.Addr}
	if p.state.Phase == podnet.StateBound {
		others = append(others, p.state.Lease.Addr.Addr())
	}
	for _, adopted := range p.record.Adoption.Addrs() {
		others = append(others, adopted.Addr())
	}
	return slices.DeleteFunc(others, func(addr netip.Addr) bool { return addr == leased || !dhcp.IsHost(addr) })
}

// runLeaseCheck returns what a check means for the lease's state, or nil.
func (g *guestPorts) runLeaseCheck(ctx context.Context, a state.Attachment, c *leaseCheck) watcher.Sighting {
	var renewed dhcp.Lease
	c.renew = func(ctx context.Context) (err error) {
		ctx = framebudget.Urgent(ctx)
		if !c.isFirst {
			ctx = framebudget.Repeated(ctx)
		}
		renewed, err = g.runner.renewLease(ctx, a, leases.GuestRequest{MAC: c.mac, Lease: c.lease, Regain: dhcp.RegainInUse})
		return err
	}
	step, ended := g.checkLease(a.WithFrameBudget(ctx), a, c)
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil
	}
	if c.isFirst && c.err != nil {
		g.log.Warn("can't renew a guest's lease", "pod", a.Namespace+"/"+a.Pod, "address", c.lease.Addr.Addr(), "err", c.err)
	}
	switch step {
	case takeLease:
		return watcher.Renewed{Lease: renewed}
	case keepAddress:
		return watcher.Kept{}
	case endUse:
		return ended
	}
	return nil
}

// finishLeaseCheck applies the result of a check, and sets the time of the next. One begins at the lease's end.
func (p *guestPort) finishLeaseCheck(now time.Time, client string, result watcher.Sighting) {
	r := p.renewals[client]
	r.retry = now.Add(backoff.Delay(renewalInterval, longestRetry, r.attempts))
	if r.began.Before(r.lease.Expires) && !r.hasLapsed {
		r.retry = duetime.Earliest(r.retry, r.lease.Expires)
	}
	r.attempts++
	p.applyRenewal(now, client, result)
}

func (p *guestPort) applyRenewal(now time.Time, client string, result watcher.Sighting) {
	switch {
	case result == nil:
	case client == ownClient:
		p.applySighting(now, result)
	default:
		p.stations.FinishRenewal(now, client, result)
	}
}

// repeatRelease releases a lease that the node has got back for a guest which was shutting down. If that fails, it just expires.
func (g *Tracker) repeatRelease(ctx context.Context, a state.Attachment, s watcher.State) {
	if !s.Renewal.Released || !s.Confirmed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, repeatedReleaseTimeout)
	defer cancel()
	a.Watched = &state.GuestPort{Unused: &s.Lease}
	by, err := g.releaser.SuccessorsOf(ctx, a, s.Lease)
	if err == nil && dhcp.Releasable(g.keeper.Now(), s.Lease, by) {
		err = g.releaser.ReleaseFromBridge(ctx, a.Key(), a, s.Lease)
	}
	if err != nil {
		g.log.Warn("can't repeat the RELEASE of a guest that has shut down; its lease will expire", "key", a.Key(), "address", s.Lease.Addr, "err", err)
	}
}
