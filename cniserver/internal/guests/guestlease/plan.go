// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// OwnClientTime is how long after a RELEASE, a NAK or a DISCOVER the guest's own client has to finish.
	OwnClientTime = 10 * time.Second
	// SettleTime is how long after an ACK or an ARP probe a guest may still be checking its address (RFC 5227).
	SettleTime = 3 * time.Second
	// shutdownTime is how long a guest that shuts down may still answer for the address that it has released.
	shutdownTime = 2 * time.Minute
)

// renewalPlan says when the node next checks a lease. The zero value leaves the lease to the guest.
type renewalPlan struct {
	due   time.Time
	lease dhcp.Lease
	// standing is that of lease when the plan was made.
	standing standing.Standing
	// startedOver is set while it is not known whether a client that has begun a new exchange still uses its address.
	startedOver time.Time
}

// planRenewal returns when to apply decideLease to the lease of a guest or station.
func planRenewal(now time.Time, s watcher.State) renewalPlan {
	stands := StandingOf(now, s)
	switch {
	case s.Answered, s.StaticOnly, s.Second.Addr.IsValid():
		return renewalPlan{}
	case s.Lapsed.Is4() && s.Renewal.LapsedIdentity != "":
		return renewalPlan{due: s.Opened, lease: lapsedLease(s), standing: standing.Lapsed}
	case !s.Lease.Addr.IsValid(), stands.IsVoid() && !s.Renewal.Doubted:
		return renewalPlan{}
	case s.Lease.GuestIdentity == "" && s.Unseen, isLearned(s.Lease) && !mayHaveMovedOn(s):
		return renewalPlan{} // The node has not seen the guest's DHCP, and a request under another identity could delete its name.
	}
	plan := renewalPlan{due: rebindingTime(s), lease: s.Lease, standing: stands}
	switch {
	case stands.IsVoid():
		plan.due = s.StartedOver.Add(OwnClientTime)
	case mayHaveMovedOn(s):
		plan.startedOver = duetime.Latest(s.StartedOver, s.Opened)
		plan.due = duetime.Earliest(plan.due, plan.startedOver.Add(OwnClientTime))
	case isRefused(stands, s):
		plan.due = cmp.Or(s.Lease.Acquired, s.Opened)
	case s.Renewal.Ended:
		plan.due = s.Lease.Expires
	case s.Renewal.Released:
		plan.due = duetime.Earliest(plan.due, cmp.Or(s.Lease.Acquired, s.Opened).Add(shutdownTime))
	case mayHaveRenewedUnseen(s):
		plan.due = s.Renewal.Resumed
	}
	if plan.due = duetime.Earliest(plan.due, s.Lease.Expires); plan.due.IsZero() {
		return renewalPlan{}
	}
	return plan
}

// isLearned reports whether the node knows of no DHCP exchange for an address. A check then asks only the guest.
func isLearned(lease dhcp.Lease) bool { return lease.GuestIdentity == "" && lease.Expires.IsZero() }

// mayHaveMovedOn reports whether a client that has used its lease has begun a new exchange, and may or may not have left its address.
func mayHaveMovedOn(s watcher.State) bool {
	return s.Confirmed && s.Phase == podnet.StateOpen && s.Renewal.Why != watcher.EndedByGuest
}

// mayHaveRenewedUnseen reports whether a guest that renews its own lease was due to do so before the node began to watch it. Only a
// renewal by the node shows how long such a lease lasts.
func mayHaveRenewedUnseen(s watcher.State) bool {
	r := s.Renewal
	return r.LeaseTime > 0 && !r.ByNode && !s.Lease.Expires.IsZero() && r.Resumed.After(s.Lease.Expires.Add(-r.LeaseTime/2))
}

// isRefused reports whether a check has found that the server won't grant the address. The checks then come every refusedInterval.
func isRefused(stands standing.Standing, s watcher.State) bool {
	if stands.HasLapsed() {
		return s.Renewal.Why == watcher.EndedByRefusal
	}
	return !stands.IsVoid() && !mayHaveMovedOn(s) && s.Renewal.Ended && s.Renewal.Why.IsByServer()
}

// isUndisputed reports whether no RELEASE, NAK or check has called a lease into question. The node may then renew it before T2.
func isUndisputed(stands standing.Standing, s watcher.State) bool {
	return !stands.IsVoid() && !stands.HasLapsed() && !s.Renewal.Ended && !s.Renewal.Released
}

// MayRenewEarly reports whether a client uses a lease that the node may renew outside of its plan.
func MayRenewEarly(now time.Time, s watcher.State) bool {
	return !s.Answered && s.Lease.GuestIdentity != "" && s.Phase == podnet.StateBound && s.Confirmed && isUndisputed(StandingOf(now, s), s)
}

// rebindingTime returns T2 (RFC 2131, 4.4.5). It is never within the first two thirds of the lease, because clients such
// as udhcpc ignore the server's timers, and renew when half of the time is over.
func rebindingTime(s watcher.State) time.Time {
	start := cmp.Or(s.Lease.Acquired, s.Opened) // After a migration, only the arrival is known.
	period := s.Lease.Expires.Sub(start)
	switch {
	case s.Lease.Expires.IsZero():
		return time.Time{}
	case s.Lease.Rebind.IsZero():
		return start.Add(period / 8 * 7)
	case s.Lease.Acquired.IsZero():
		return s.Lease.Rebind
	}
	return duetime.Latest(s.Lease.Rebind, start.Add(period/3*2))
}

// lapsedLease returns what is still known of an expired lease, with an end in the past.
func lapsedLease(s watcher.State) dhcp.Lease {
	return dhcp.Lease{Addr: netip.PrefixFrom(s.Lapsed, s.Lapsed.BitLen()), Server: s.Renewal.LapsedServer, GuestIdentity: s.Renewal.LapsedIdentity, Expires: s.Opened}
}

// isSameAs reports whether two plans are for the same term of a lease, which lasts from one ACK to the next. A RELEASE begins no
// new term, or a guest could interrupt every check with one.
func (r renewalPlan) isSameAs(other renewalPlan) bool {
	return r.standing.HasLapsed() == other.standing.HasLapsed() && r.lease.Addr == other.lease.Addr && r.lease.Acquired.Equal(other.lease.Acquired)
}
