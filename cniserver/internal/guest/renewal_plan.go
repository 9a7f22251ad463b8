// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/duetime"
)

const (
	// ownClientTime is how long after a RELEASE, a NAK or a DISCOVER the guest's own client has to finish.
	ownClientTime = 10 * time.Second
	// shutdownTime is how long a guest that shuts down may still answer for the address that it has released.
	shutdownTime = 2 * time.Minute
)

// renewalPlan says when the node next checks a lease. The zero value leaves the lease to the guest.
type renewalPlan struct {
	due   time.Time
	lease dhcp.Lease
	// hasLapsed says that the port has lost the address. The check then waits until the guest uses it.
	hasLapsed bool
	// wasRefused says that the server won't grant the address. The checks then come every refusedInterval, also for a quiet guest.
	wasRefused bool
	isVoid     bool
	// isRoutine says that the check only waits for T2, so that it can as well come earlier.
	isRoutine bool
}

// planRenewal returns when to apply decideLease to the lease of a guest or station.
func planRenewal(s watcher.State) renewalPlan {
	switch {
	case s.Answered, s.StaticOnly, s.Second.Addr.IsValid():
		return renewalPlan{}
	case s.Lapsed.Is4() && s.Renewal.LapsedIdentity != "":
		return renewalPlan{due: s.Opened, lease: lapsedLease(s), hasLapsed: true, wasRefused: s.Renewal.Why == watcher.EndedByRefusal}
	case s.Lease.Expires.IsZero(), s.Void && !s.Renewal.Doubted:
		return renewalPlan{}
	case s.Unseen && s.Lease.GuestIdentity == "":
		return renewalPlan{} // The guest's DHCP bypasses the node, and a request under another identity could delete its name.
	}
	due := rebindingTime(s)
	wasRefused := !s.Void && s.Renewal.Ended && s.Renewal.Why.IsByServer()
	switch {
	case s.Void:
		due = s.StartedOver.Add(ownClientTime)
	case wasRefused:
		due = cmp.Or(s.Lease.Acquired, s.Opened)
	case s.Renewal.Ended:
		due = s.Lease.Expires
	case s.Renewal.Released:
		due = duetime.Earliest(due, cmp.Or(s.Lease.Acquired, s.Opened).Add(shutdownTime))
	}
	isRoutine := !s.Void && !s.Renewal.Ended && !s.Renewal.Released
	return renewalPlan{due: duetime.Earliest(due, s.Lease.Expires), lease: s.Lease, wasRefused: wasRefused, isVoid: s.Void, isRoutine: isRoutine}
}

// rebindingTime returns T2 (RFC 2131, 4.4.5). It is never within the first two thirds of the lease, because clients such
// as udhcpc ignore the server's timers, and renew when half of the time is over.
func rebindingTime(s watcher.State) time.Time {
	start := cmp.Or(s.Lease.Acquired, s.Opened) // After a migration, only the arrival is known.
	period := s.Lease.Expires.Sub(start)
	if s.Lease.Rebind.IsZero() {
		return start.Add(period / 8 * 7)
	}
	if s.Lease.Acquired.IsZero() {
		return s.Lease.Rebind
	}
	return latest(s.Lease.Rebind, start.Add(period/3*2))
}

// lapsedLease returns what is still known of an expired lease, with an end in the past.
func lapsedLease(s watcher.State) dhcp.Lease {
	return dhcp.Lease{Addr: netip.PrefixFrom(s.Lapsed, s.Lapsed.BitLen()), Server: s.Renewal.LapsedServer, GuestIdentity: s.Renewal.LapsedIdentity, Expires: s.Opened}
}

// isSameAs reports whether two plans are for the same term of a lease. A RELEASE begins no new term, or a guest could interrupt
// every check with one.
func (r renewalPlan) isSameAs(other renewalPlan) bool {
	return r.hasLapsed == other.hasLapsed && r.lease.Addr == other.lease.Addr && r.lease.Acquired.Equal(other.lease.Acquired)
}
