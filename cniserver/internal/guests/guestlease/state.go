// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// StandingOf returns the standing that the stored flags of a lease amount to.
func StandingOf(now time.Time, s watcher.State) standing.Standing {
	isGiven := now.Before(s.Renewal.GivenUntil)
	switch {
	case !s.Lease.Addr.IsValid() && !s.Lapsed.IsValid():
		return standing.None
	case !s.Lease.Addr.IsValid() && (s.HasAdopted || s.Renewal.Doubted && s.Renewal.Why == watcher.EndedByGuest):
		return standing.GivenUp
	case !s.Lease.Addr.IsValid():
		return standing.Lapsed
	case s.Void && isGiven:
		return standing.Rejected
	case s.Void:
		return standing.Void
	case isGiven:
		return standing.InForce
	case !s.Confirmed:
		return standing.Unconfirmed
	case s.Renewal.Pending && duetime.IsDue(now, s.Lease.Expires):
		return standing.Overdue
	}
	return standing.InForce
}

// These events are private to the node daemon. Each embeds a watcher.Sighting, and so is one.
type (
	// LateUse is a guest's first ARP from the address of the ADD's lease, after that has expired. The node then asks for the address again.
	LateUse struct{ watcher.Probed }
	// Declined says that the node has sent a DECLINE for the lease, which must then not be released.
	Declined struct{ watcher.Tick }
	// Replaced brings the lease that the node has got in place of a declined one.
	Replaced struct{ watcher.Probed }
)

// Next is watcher.State.Next for all events, including those of this package.
func Next(now time.Time, s watcher.State, seen watcher.Sighting) (watcher.State, watcher.Effects) {
	switch e := seen.(type) {
	case LateUse:
		if StandingOf(now, s) == standing.None && !s.Answered && !s.Chooses && !s.HasAdopted {
			s.Lapsed = e.Lease.Addr.Addr()
			s.Renewal = watcher.Renewal{LapsedIdentity: e.Lease.GuestIdentity, LapsedServer: e.Lease.Server}
		}
		return s, watcher.Effects{}
	case Returned:
		next, effects := s.Next(now, e.Ack)
		if next.Lease.Addr == e.Lease.Addr {
			next.Renewal = e.renewal
		}
		return next, effects
	case Declined:
		s.Probe = dhcp.Lease{}
		return s, watcher.Effects{}
	case Replaced:
		s.Writes = nil // The limit on writes is for what a guest causes, and many addresses in a row may be taken.
		return s.Next(now, e.Probed)
	}
	return s.Next(now, seen)
}

// Returned says that a guest doesn't use the address of its latest ACK, but still that of the lease before. The ACK may have gone to
// a program that only tests the server.
type Returned struct {
	watcher.Ack
	renewal watcher.Renewal
}

// FormerLease returns the event that undoes a port's move from one lease in force to another. It returns the zero value
// if seen has changed the address in any other way.
func FormerLease(now time.Time, old, next watcher.State, seen watcher.Sighting) (former Returned) {
	if StandingOf(now, old) != standing.InForce || isLearned(old.Lease) || !next.Lease.Addr.IsValid() {
		return Returned{}
	}
	former.Lease = old.Lease
	switch seen.(type) {
	case Returned:
		former.renewal = old.Renewal
	case watcher.Ack, watcher.UnprovenAck:
		if !old.Lease.Expires.IsZero() {
			former.Lease.Expires = duetime.Latest(old.Lease.Expires, old.Renewal.GivenUntil)
		}
		refusal := podnet.Refusal{Server: next.Lease.Server, Offered: next.Lease.Addr.Addr()}
		former.renewal = watcher.Renewal{Ended: true, Why: watcher.EndedByRefusal, Refusal: refusal}
	default:
		return Returned{}
	}
	return former
}
