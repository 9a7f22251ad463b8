// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

// While a guest has a second lease (watcher.State.Second), it is asked by ARP whether it still has the port's address:
// first when it gets that lease, and then again and again, since it can remove the address without a word.

// secondInterval is the time between two checks of a guest with a second lease.
const secondInterval = 3 * time.Second

// secondCheck is the plan for the next check of a guest with a second lease.
type secondCheck struct {
	due time.Time
	// first says that the guest has just got the lease.
	first bool
}

// planSecond plans the first check if the port has a second lease that old didn't have.
// The check waits until the guest has settled on its first address, but not on the second, which it isn't asked for.
func (p *guestPort) planSecond(now time.Time, old watcher.State) {
	second := p.state.Second.Addr.Addr()
	if second.IsValid() && second != old.Second.Addr.Addr() {
		p.second = secondCheck{due: latest(now, p.settled), first: true}
	}
}

// secondDue returns when the guest is to be checked; the zero Time if it has no second lease.
func (p *guestPort) secondDue() time.Time {
	if p.awaited || !p.state.Second.Addr.IsValid() {
		return time.Time{}
	}
	if p.second.first {
		return latest(p.second.due, p.nextCheck)
	}
	return latest(p.second.due, p.nextCheck, p.settled, p.state.Opened)
}

// beginSecondCheck returns the task that checks a guest with a second lease. end cancels it.
func (p *guestPort) beginSecondCheck(now time.Time, end func()) task {
	present := p.state.Lease.Addr.Addr()
	c := &claim{seen: watcher.Abandoned{Addr: present}, present: present, claimed: p.state.Second.Addr.Addr(), kind: oldLease}
	if p.second.first {
		c.kind = newLease
	}
	p.second = secondCheck{due: now.Add(secondInterval)}
	p.nextCheck = now.Add(checkInterval)
	p.end = end
	return task{claim: c}
}

// isFromSecond reports whether a sighting is ARP from the address of the second lease, such as the answer to a check.
func (p *guestPort) isFromSecond(seen watcher.Sighting) bool {
	arp, ok := seen.(watcher.ARP)
	return ok && p.state.Second.Addr.IsValid() && arp.Sender == p.state.Second.Addr.Addr()
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
