// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
)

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
