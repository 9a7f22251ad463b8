// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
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

// HasOrHadLease reports whether an address is that of one of the client's leases, or of one that has run out without a RELEASE or a NAK.
func HasOrHadLease(s watcher.State, addr netip.Addr) bool {
	hasExpired := addr == s.Lapsed && !s.Renewal.Doubted
	return hasExpired || addr == s.Lease.Addr.Addr() || addr == s.Second.Addr.Addr()
}

// FirstState returns the state in which an ADD leaves the port of a guest, and the Events to report.
func FirstState(now time.Time, a *state.Add) (watcher.State, []watcher.Event) {
	mayChoose := a.Conf.Learn == podnet.LearnAll
	switch {
	case !a.HasIPv4():
		// Port security is never relaxed for an IPv4 address, whatever the guest sends by DHCPv4 or ARP.
		return WithoutAddressLearning(watcher.Migrated(now, podnet.StateBound, dhcp.Lease{HardwareAddr: a.HardwareAddr()})), nil
	case a.Guest.Migrating:
		port := a.MigratedState
		port.Chooses = mayChoose
		return port, nil
	case !a.GuestSetsIPv4():
		return WithoutAddressLearning(watcher.NewState(now)), nil
	case a.NeedsNoLease(a.Lease):
		port := watcher.Migrated(now, podnet.StateBound, a.Lease)
		port.HasAdopted = true
		port.Absent = a.Guest.Absent
		port.Chooses = mayChoose
		return port, nil
	case a.Offline, !a.LeasesIPv4():
		// As after a migration, a lease is the guest's own, and the node must not release it.
		port := watcher.Migrated(now, podnet.StateOpen, a.Lease)
		port.Absent = a.Guest.Absent
		port.Chooses = mayChoose
		return port, nil
	}
	port := watcher.NewState(now)
	port.Absent = a.Guest.Absent
	port.Chooses = mayChoose
	port, effects := Next(now, port, watcher.Probed{Lease: a.Lease})
	return port, effects.Events // the ADD itself publishes the address
}

// WithoutAddressLearning returns a state in which the watcher takes no IPv4 address from the guest's frames, and only
// reports forbidden or excessive traffic. The flag for that is called Answered, because it was first used for guests
// whose DHCP requests OVN answers.
func WithoutAddressLearning(port watcher.State) watcher.State {
	port.Answered = true
	return port
}

// stateOfKeeperLease returns a guest's state for a lease that the node's dhcp.Keeper renews in the guest's place.
func stateOfKeeperLease(lease dhcp.Lease) watcher.State {
	return watcher.State{Phase: podnet.StateBound, Lease: lease, Confirmed: true, Renewal: watcher.Renewal{Pending: true}}
}

// These events are private to the node daemon. Each embeds a watcher.Sighting, and so is one.
type (
	// Watched says that the daemon begins to follow a lease: after the ADD, after its own restart, or after a migration. The client
	// may have renewed the lease just before. The fields are those of watcher.State.
	Watched struct {
		watcher.Tick
		Unseen, StaticOnly bool
	}
	// Planned says whether the node plans a check of the lease. Such a lease ends only by a check, and is Overdue after its expiry.
	Planned struct {
		watcher.Tick
		HasCheck bool
	}
	// Arrived says that the guest has migrated to the port. State is what its entry says about the lease.
	Arrived struct {
		watcher.Tick
		State watcher.State
	}
	// LeftToGuest says that OVN no longer answers a guest, because it has adopted an address and doesn't need the node's lease.
	LeftToGuest struct {
		watcher.Tick
		MAC    net.HardwareAddr
		Unseen bool
	}
	// LateUse is a guest's first ARP from the address of the ADD's lease, after that has expired. The node then asks for the address again.
	LateUse struct{ watcher.Probed }
	// Declined says that the node has sent a DECLINE for the lease, which must then not be released.
	Declined struct{ watcher.Tick }
	// Replaced brings the lease that the node has got in place of a declined one.
	Replaced struct{ watcher.Probed }
)

// Next is watcher.State.Next for all events, including those of this package. It is the only way in which the node daemon changes
// the state of a lease.
func Next(now time.Time, s watcher.State, seen watcher.Sighting) (watcher.State, watcher.Effects) {
	switch e := seen.(type) {
	case Watched:
		s.Unseen = e.Unseen
		s.StaticOnly = e.StaticOnly
		s.Renewal.Resumed = now
	case Planned:
		s.Renewal.Pending = e.HasCheck
	case Arrived:
		e.State.Chooses = s.Chooses
		s = e.State
	case LeftToGuest:
		s = watcher.Migrated(now, podnet.StateBound, dhcp.Lease{HardwareAddr: e.MAC})
		s.HasAdopted = true
		s.Unseen = e.Unseen
	case LateUse:
		if StandingOf(now, s) == standing.None && !s.Answered && !s.Chooses && !s.HasAdopted {
			s.Lapsed = e.Lease.Addr.Addr()
			s.Renewal = watcher.Renewal{LapsedIdentity: e.Lease.GuestIdentity, LapsedServer: e.Lease.Server}
		}
	case Declined:
		s.Probe = dhcp.Lease{}
	case Returned:
		next, effects := s.Next(now, e.Ack)
		if next.Lease.Addr == e.Lease.Addr {
			next.Renewal = e.Renewal
		}
		return next, effects
	case Replaced:
		s.Writes = nil // The limit on writes is for what a guest causes, and many addresses in a row may be taken.
		return s.Next(now, e.Probed)
	default:
		return s.Next(now, seen)
	}
	return s, watcher.Effects{}
}

// Returned says that a guest doesn't use the address of its latest ACK, but still that of the lease before. The ACK may have gone to
// a program that only tests the server.
type Returned struct {
	watcher.Ack
	Renewal watcher.Renewal
}

// ReturnEvent is called after seen has moved a port from one valid lease to another. It returns the event that would move the port back
// to the previous lease. It returns the zero value if seen has changed the address in any other way.
func ReturnEvent(now time.Time, old, next watcher.State, seen watcher.Sighting) (former Returned) {
	if StandingOf(now, old) != standing.InForce || isLearned(old.Lease) || !next.Lease.Addr.IsValid() {
		return Returned{}
	}
	former.Lease = old.Lease
	switch seen.(type) {
	case Returned:
		former.Renewal = old.Renewal
	case watcher.Ack, watcher.UnprovenAck:
		if !old.Lease.Expires.IsZero() {
			former.Lease.Expires = duetime.Latest(old.Lease.Expires, old.Renewal.GivenUntil)
		}
		refusal := podnet.Refusal{Server: next.Lease.Server, Offered: next.Lease.Addr.Addr()}
		former.Renewal = watcher.Renewal{Ended: true, Why: watcher.EndedByRefusal, Refusal: refusal, KnownUntil: old.Renewal.KnownUntil}
	default:
		return Returned{}
	}
	return former
}
