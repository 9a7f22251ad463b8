// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// renewalInterval is the minimum time between two requests for one guest, however short its leases are.
const renewalInterval = 4 * time.Second

// errGuestGone reports that a guest has stopped, or has migrated to another pod.
var errGuestGone = errors.New("the guest doesn't run in this pod")

// renewalProgress is how far a port has got with a renewalPlan.
type renewalProgress struct {
	renewalPlan
	// attempts counts the jobs that have ended, and retry is when the next may begin.
	attempts int
	retry    time.Time
	// cancel ends the job that is under way, and is nil if there is none.
	cancel context.CancelFunc
	// requested is when the last request to a server began, under any plan.
	requested time.Time
}

// updateRenewal makes the port's plan match its state. A lease doesn't expire before the first attempt is over, because
// the guest may have renewed it while the daemon was down.
func (p *guestPort) updateRenewal() {
	r := &p.renewal
	if plan := planRenewal(p.state); !plan.isSameAs(r.renewalPlan) {
		if r.cancel != nil {
			r.cancel()
		}
		r.renewalPlan = plan
		r.attempts = 0
		r.retry = r.requested.Add(renewalInterval)
	}
	p.state.Renewal.Pending = r.step != leaveToGuest && r.attempts == 0
}

// advanceRenewal starts the step of the port's plan if that is due.
func (g *guestPorts) advanceRenewal(p *guestPort, now time.Time) time.Time {
	r := &p.renewal
	if p.awaited || r.step == leaveToGuest || r.cancel != nil {
		return time.Time{}
	}
	if at := latest(r.due, r.retry); now.Before(at) {
		return at
	}
	if r.step != askWhetherUsed {
		r.requested = now
	}
	attempt := *r
	others := p.otherAddresses(r.lease.Addr.Addr())
	r.cancel = g.start(p, func(ctx context.Context, a state.Attachment) {
		result := g.runRenewalStep(ctx, a, attempt, others)
		g.finish(p, func(now time.Time) { p.finishRenewalStep(now, attempt.renewalPlan, result) })
	})
	return time.Time{}
}

// otherAddresses returns the IPv4 addresses that the guest may have taken in place of the leased one.
func (p *guestPort) otherAddresses(leased netip.Addr) []netip.Addr {
	others := []netip.Addr{p.state.Claim.Addr}
	for _, adopted := range p.record.Adoption.Addrs() {
		others = append(others, adopted.Addr())
	}
	return slices.DeleteFunc(others, func(addr netip.Addr) bool { return addr == leased || !dhcp.IsHost(addr) })
}

// runRenewalStep makes one attempt, and returns what that has shown, or nil.
func (g *guestPorts) runRenewalStep(ctx context.Context, a state.Attachment, r renewalProgress, others []netip.Addr) watcher.Sighting {
	addr := r.lease.Addr.Addr()
	if r.step == askWhetherUsed {
		if g.guestHas(ctx, a, addr, nil) != probe.Yes {
			return nil
		}
		return watcher.ARP{Sender: addr}
	}
	if len(others) > 0 && g.guestHas(ctx, a, addr, others) == probe.No {
		return watcher.RenewalEnded{}
	}
	lease, err := g.runner.renewLease(ctx, a, r)
	if err == nil {
		return watcher.Renewed{Lease: lease}
	}
	if errors.Is(err, dhcp.ErrRefused) {
		g.log.Warn("the node no longer renews a guest's lease", "pod", a.Namespace+"/"+a.Pod, "address", addr, "err", err)
		return watcher.RenewalEnded{}
	}
	if r.attempts == 0 && !errors.Is(err, errGuestGone) && !errors.Is(err, context.Canceled) {
		g.log.Warn("can't renew a guest's lease; will retry", "pod", a.Namespace+"/"+a.Pod, "address", addr, "err", err)
	}
	return nil
}

// guestHas asks a guest for an address. It can be No only if the guest answers for a witness, which a paused one doesn't.
func (g *guestPorts) guestHas(ctx context.Context, a state.Attachment, addr netip.Addr, witnesses []netip.Addr) probe.Answer {
	q := probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, Witnesses: witnesses, Policy: neigh.GuestNIC}
	answers, err := g.askGuest(ctx, q)
	if err != nil {
		g.log.Debug("can't ask a guest for its leased address", "key", a.Key(), "err", err)
	}
	return answers[addr]
}

// finishRenewalStep applies the result of an attempt, unless the lease has changed meanwhile.
func (p *guestPort) finishRenewalStep(now time.Time, plan renewalPlan, result watcher.Sighting) {
	r := &p.renewal
	r.cancel = nil
	if result != nil && plan.isSameAs(r.renewalPlan) {
		p.applySighting(now, result)
	}
	if !plan.isSameAs(r.renewalPlan) {
		return
	}
	r.retry = now.Add(backoff.Delay(renewalInterval, longestRetry, r.attempts))
	r.attempts++
}

// renewLease asks the server in the name of a guest that runs in the attachment's pod.
func (g *Tracker) renewLease(ctx context.Context, a state.Attachment, r renewalProgress) (dhcp.Lease, error) {
	if a.State == state.Leaving || g.attachments.IsReplaced(a) || !a.HasVF() && g.links.CheckGuestAttached(a) != nil {
		return dhcp.Lease{}, errGuestGone
	}
	ctx = framebudget.Urgent(a.WithFrameBudget(ctx))
	switch {
	case r.attempts > 0:
		ctx = framebudget.Repeated(ctx)
	case r.step == renewAtServer:
		// The lease may expire as soon as this attempt has failed, so a skipped retransmission must not count as the server's silence.
		ctx = framebudget.Persistent(ctx)
	}
	return g.leases.RenewForGuest(ctx, a, r.lease, r.step == regainAtServer)
}
