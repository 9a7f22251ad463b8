// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// When a guest that may choose its address sends ARP from another one, it has either changed its address or added a
// second one, such as a virtual IP. So the change of the port's address is deferred until the node has probed whether
// the guest still answers for its previous address.

// settleTime is how long after an ACK or an ARP probe a guest may still be checking its address (RFC 5227). Meanwhile
// it wouldn't answer, and would mistake an ARP probe for a conflict.
const settleTime = guestlease.SettleTime

const (
	// checkInterval is the minimum time between two ARP checks of which address the guest on one port has.
	checkInterval = time.Second
)

// claimChecks is the part of a guestPort that finds out by ARP which address the guest has.
type claimChecks struct {
	// claim waits to be checked, or is nil. A check begins no earlier than settled and nextCheck.
	claim              *addressClaim
	settled, nextCheck time.Time
	checking           bool
	checked            netip.Addr // the claimed address of the last check
	second             secondLeaseCheck
	// former is the lease that the port had before its present one.
	former guestlease.Returned
}

// addressClaim is an observation at a guest's port that would replace the port's address, present, with the address claimed.
type addressClaim struct {
	seen             watcher.Sighting
	present, claimed netip.Addr
	kind             addressClaimKind
	// due is the earliest time for the check, or the zero Time.
	due time.Time
}

// addressClaimKind says why a guest may have another address than its port.
type addressClaimKind int

const (
	chosenAddress addressClaimKind = iota // the guest has sent ARP from the address
	newLease                              // the guest has just got a second lease
	oldLease                              // the guest has had its other lease for some time
)

// question asks whether the guest still has the port's address. The address of a new lease is left out of the question, because the guest
// would mistake that probe for a conflict (RFC 5227, 2.1.1).
func (c addressClaim) question(a state.Attachment) probe.GuestQuestion {
	q := replacementQuestion(a, c.present, c.claimed)
	if c.kind == newLease {
		q.KnownAddrs = nil
	}
	return q
}

// sightingForAnswer returns the observation to apply to the port's state, or nil if nothing changes. Only an old lease needs a
// reply for the other address, since the guest has just made any other claim itself.
func (c addressClaim) sightingForAnswer(hasPresent probe.Answer) watcher.Sighting {
	switch {
	case c.kind == oldLease && hasPresent != probe.No:
		return nil // nothing has changed, or the guest is paused
	case hasPresent == probe.Yes:
		return watcher.SecondAddress{Addr: c.claimed}
	}
	return c.seen
}

// addressClaimFromSighting returns the guest's claim to a new address that an observation shows, or nil if it shows
// none that can replace the port's address.
func addressClaimFromSighting(now time.Time, s watcher.State, seen watcher.Sighting) *addressClaim {
	c := &addressClaim{seen: seen, present: s.Lease.Addr.Addr()}
	switch seen := seen.(type) {
	case watcher.ARP:
		c.claimed = seen.Sender
	case watcher.Learned:
		if s.Phase != podnet.StateBound {
			c.claimed = seen.Lease.Addr.Addr()
		}
	}
	isVoid := guestlease.StandingOf(now, s).IsVoid()
	if !s.Chooses || s.Answered || isVoid || !c.present.IsValid() || !dhcp.IsHost(c.claimed) || c.claimed == c.present {
		return nil
	}
	return c
}

// mergeWith returns which of a guest's claims to a new address to check when later arrives while c is pending. Either
// may be nil. An address that OVN has learned takes precedence, because it is reported only once, while a guest repeats
// its ARP.
func (c *addressClaim) mergeWith(later *addressClaim) *addressClaim {
	if later == nil || c != nil && c.isLearnedByOVN() && !later.isLearnedByOVN() {
		return c
	}
	return later
}

func (c *addressClaim) isLearnedByOVN() bool {
	_, learned := c.seen.(watcher.Learned)
	return learned
}

// startsConflictDetection reports whether an observed frame shows that the guest begins to check an address for
// conflicts, for which it needs settleTime.
func startsConflictDetection(seen watcher.Sighting) bool {
	switch seen := seen.(type) {
	case watcher.Ack, watcher.UnprovenAck:
		return true
	case watcher.ARP:
		return seen.Sender.IsUnspecified()
	}
	return false
}

// deferAddressClaim stores a guest's claim to a new address until it can be checked by ARP. It ignores a claim that may be
// the guest's answer to the previous check.
func (p *guestPort) deferAddressClaim(now time.Time, c *addressClaim) {
	if c.isLearnedByOVN() || c.claimed != p.checked || !now.Before(p.nextCheck) {
		p.claim = p.claim.mergeWith(c)
	}
}

// planReturn schedules a check of whether the guest has stayed with its former lease.
func (p *guestPort) planReturn(due time.Time) {
	p.claim = &addressClaim{seen: p.former, present: p.state.Lease.Addr.Addr(), claimed: p.former.Lease.Addr.Addr(), kind: oldLease, due: due}
}

// usesFormerLease reports whether a frame is ARP from the former lease's address, and no answer to the last check.
func (p *guestPort) usesFormerLease(now time.Time, seen watcher.Sighting) bool {
	arp, ok := seen.(watcher.ARP)
	isFormer := ok && arp.Sender == p.former.Lease.Addr.Addr() && !duetime.IsDue(now, p.former.Lease.Expires)
	return isFormer && p.state.Phase == podnet.StateBound && p.claim == nil && !p.checking && !now.Before(p.nextCheck)
}

// advanceClaimCheck starts the check of a new address or of a second lease, if one is due.
func (g *guestPorts) advanceClaimCheck(p *guestPort, now time.Time) time.Time {
	claimTime := duetime.Latest(now, p.settled, p.nextCheck)
	if p.claim != nil {
		claimTime = duetime.Latest(claimTime, p.claim.due)
	}
	secondTime := p.secondLeaseCheckTime()
	var c addressClaim
	switch {
	case p.checking, p.enabling:
		return time.Time{}
	case p.claim != nil && duetime.IsDue(now, claimTime):
		c = *p.claim
		p.checked = c.claimed
		p.claim = nil
	case duetime.IsDue(now, secondTime):
		c = p.beginSecondLeaseCheck(now)
	case p.claim != nil && !duetime.IsDue(claimTime, secondTime):
		return claimTime
	default:
		return secondTime
	}
	p.checking = true
	p.nextCheck = now.Add(checkInterval)
	g.start(p, func(ctx context.Context, a state.Attachment) {
		result := g.checkAddressClaim(ctx, a, c)
		g.finish(p, func(now time.Time) { p.finishClaimCheck(now, c, result) })
	})
	return time.Time{}
}

// checkAddressClaim sends the guest an ARP probe for the port's current address, and returns what that shows, or nil.
func (g *guestPorts) checkAddressClaim(ctx context.Context, a state.Attachment, c addressClaim) watcher.Sighting {
	answers, err := g.askGuest(ctx, c.question(a))
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		g.log.Warn("can't ask a guest which address it has; its port keeps the present one", "key", a.Key(), "err", err)
		return nil
	}
	return c.sightingForAnswer(answers[c.present])
}

// finishClaimCheck applies the result of checkAddressClaim, unless the port's address has changed in the meantime.
func (p *guestPort) finishClaimCheck(now time.Time, c addressClaim, result watcher.Sighting) {
	p.checking = false
	switch {
	case result == nil || p.state.Lease.Addr.Addr() != c.present:
	case c.kind == chosenAddress && now.Before(p.settled): // the guest may not have been able to answer
		p.claim = c.mergeWith(p.claim)
	default:
		p.applySighting(now, result)
	}
}

// While a guest has a second lease (watcher.State.Second), the node checks by ARP whether the guest still has the
// port's address. It checks when the guest gets that lease, and then periodically, because the guest can remove the
// address without sending anything.

// secondLeaseInterval is the time between two ARP checks of whether a guest with a second lease still has its first address.
const secondLeaseInterval = 3 * time.Second

// secondLeaseCheck is the plan for the next ARP check of whether a guest with a second lease still has its first address.
type secondLeaseCheck struct {
	due time.Time
	// first says that the guest has just got the lease.
	first bool
}

// planSecondLeaseCheck schedules an ARP check of the guest's first address if the guest has got a second lease since
// the state old. The check waits until the guest has finished its conflict detection for the first address. It doesn't
// wait for that of the second address, which isn't probed.
func (p *guestPort) planSecondLeaseCheck(now time.Time, old watcher.State) {
	second := p.state.Second.Addr.Addr()
	if second.IsValid() && second != old.Second.Addr.Addr() {
		p.second = secondLeaseCheck{due: duetime.Latest(now, p.settled), first: true}
	}
}

// secondLeaseCheckTime returns when to check by ARP whether the guest still has its first address, or the zero Time if
// it has no second lease.
func (p *guestPort) secondLeaseCheckTime() time.Time {
	if p.awaited || !p.state.Second.Addr.IsValid() {
		return time.Time{}
	}
	if p.second.first {
		return duetime.Latest(p.second.due, p.nextCheck)
	}
	return duetime.Latest(p.second.due, p.nextCheck, p.settled, p.state.Opened)
}

// beginSecondLeaseCheck returns the claim by which to check whether a guest with a second lease still has its first address.
func (p *guestPort) beginSecondLeaseCheck(now time.Time) addressClaim {
	present := p.state.Lease.Addr.Addr()
	c := addressClaim{seen: watcher.Abandoned{Addr: present}, present: present, claimed: p.state.Second.Addr.Addr(), kind: oldLease}
	if p.second.first {
		c.kind = newLease
	}
	p.second = secondLeaseCheck{due: now.Add(secondLeaseInterval)}
	return c
}

// isFromSecondLease reports whether an observed frame is ARP from the address of the guest's second lease, such as its
// answer to the node's ARP probe.
func (p *guestPort) isFromSecondLease(seen watcher.Sighting) bool {
	arp, ok := seen.(watcher.ARP)
	return ok && p.state.Second.Addr.IsValid() && arp.Sender == p.state.Second.Addr.Addr()
}
