// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest that may choose its address and claims another one has either changed its address, or has a second
// one, such as a virtual IP. So the claim is held back until the guest was asked for the address that it had.

// settleTime is how long after an ACK or an ARP probe a guest may still be checking its address (RFC 5227). Meanwhile
// it wouldn't answer, and would take the question for a conflict.
const settleTime = 3 * time.Second

// checkInterval is the least time between two checks at a port.
const checkInterval = time.Second

// claim is a sighting that would give a port the address claimed in place of present.
type claim struct {
	seen             watcher.Sighting
	present, claimed netip.Addr
}

// claimIn returns the claim in a sighting; nil if it can't displace the port's address.
func claimIn(s watcher.State, seen watcher.Sighting) *claim {
	c := &claim{seen: seen, present: s.Lease.Addr.Addr()}
	switch seen := seen.(type) {
	case watcher.ARP:
		c.claimed = seen.Sender
	case watcher.Learned:
		if s.Phase != podnet.StateBound {
			c.claimed = seen.Lease.Addr.Addr()
		}
	}
	if !s.Chooses || s.Answered || s.Void || !c.present.IsValid() || !dhcp.IsHost(c.claimed) || c.claimed == c.present {
		return nil
	}
	return c
}

// followedBy returns the one of two claims to check. Either may be nil. A guest repeats its ARP, but
// what OVN has learned is reported only once.
func (c *claim) followedBy(later *claim) *claim {
	if later == nil || c != nil && c.isLearned() && !later.isLearned() {
		return c
	}
	return later
}

func (c *claim) isLearned() bool {
	_, learned := c.seen.(watcher.Learned)
	return learned
}

// startsAddressCheck reports whether the guest needs settleTime after a sighting.
func startsAddressCheck(seen watcher.Sighting) bool {
	switch seen := seen.(type) {
	case watcher.Ack:
		return true
	case watcher.ARP:
		return seen.Sender.IsUnspecified()
	}
	return false
}

// claimDue returns when the port's claim is to be checked; the zero Time if there is none.
func (p *guestPort) claimDue() time.Time {
	if p.claim == nil {
		return time.Time{}
	}
	return slices.MaxFunc([]time.Time{p.settled, p.nextCheck, p.state.Opened}, time.Time.Compare)
}

// beginCheck returns the task that checks the port's claim. end cancels it.
func (p *guestPort) beginCheck(now time.Time, end func()) task {
	t := task{claim: p.claim}
	p.claim = nil
	p.nextCheck = now.Add(checkInterval)
	p.end = end
	return t
}

// checkClaim asks the guest for the port's present address, and lets the claim count only if there is no answer.
func (g *Tracker) checkClaim(ctx context.Context, key string, c claim) error {
	a, ok := g.attachments.Get(key)
	if !ok {
		return nil
	}
	link, err := dhcp.OpenLink("", a.HostIfName)
	if err != nil {
		return err
	}
	defer link.Close()
	for range 2 { // a busy guest may be slow
		_, err = dhcp.Resolve(ctx, link, link.HardwareAddr(), c.present)
		if err == nil {
			g.ports.claimChecked(key, c, watcher.SecondAddress{Addr: c.claimed})
		}
		if !errors.Is(err, dhcp.ErrSilent) {
			return err
		}
	}
	g.ports.claimChecked(key, c, c.seen)
	return nil
}

// claimChecked passes the result of checkClaim to a port, unless that has got another address meanwhile.
func (g *guestPorts) claimChecked(key string, c claim, result watcher.Sighting) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.ports[key]
	switch {
	case !ok || p.state.Lease.Addr.Addr() != c.present:
	case g.now().Before(p.settled): // the guest may not have been able to answer
		p.claim = c.followedBy(p.claim)
	default:
		p.advance(g.now(), result)
	}
}
