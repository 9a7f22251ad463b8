// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// droppedTTL is how long the trace command reports that a guest has used an address that isn't its own. It equals the
// default lifetime of an Event.
const droppedTTL = time.Hour

// leaseOf returns what the node knows about an attachment's lease, or nil if there is none.
func (c *Collector) leaseOf(a state.Attachment) *evidence.Lease {
	lease, ok := c.leases.Get(a)
	if a.UsesObservedGuestAddress() {
		lease = a.Watched.State.Lease
	}
	if !ok || !lease.Addr.IsValid() {
		return nil
	}
	out := &evidence.Lease{Stored: !a.OnStoredLease.IsZero() && !lease.Acquired.After(a.OnStoredLease)}
	if !a.IsVM() || a.OVNAnswersGuest() && !a.AwaitsMigration() {
		out.Expires = c.leases.WallClock(lease.Expires)
		out.Renews = c.leases.WallClock(lease.Renew)
	}
	return out
}

// recentlyUsedUnassignedAddress returns the address that a guest has recently used although it isn't assigned to the guest,
// or nil if there is none.
func (c *Collector) recentlyUsedUnassignedAddress(a state.Attachment) *evidence.Dropped {
	if a.Watched == nil {
		return nil
	}
	port := a.Watched.State
	addr := port.Claim.Reported
	if !addr.IsValid() || addr == port.Lease.Addr.Addr() || c.leases.Now().Sub(port.Claim.At) > droppedTTL {
		return nil
	}
	return &evidence.Dropped{Address: addr, Time: c.leases.WallClock(port.Claim.At)}
}
