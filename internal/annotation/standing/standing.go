// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package standing names where a DHCPv4 lease stands. Package guestlease has the events that change a guest's standing.
package standing

import (
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Standing says how far a lease covers the address of a client.
type Standing int

const (
	// None means that the client has no address, and has lost none.
	None Standing = iota
	// Unconfirmed means that the ADD has got a lease, which the guest has not been seen to use.
	Unconfirmed
	// InForce means that the client has taken the lease, and that the time for which it was granted is not over.
	InForce
	// Overdue means that the lease has expired, and that the guest keeps the address while the node asks for it.
	Overdue
	// Rejected means that a server has sent a NAK, but that the lease which the guest was given has not expired.
	Rejected
	// Void means that a RELEASE or a NAK has ended the lease, or that it may have expired unseen. The port still has the address.
	Void
	// Lapsed means that the port has lost the address of a lease. Only a server's ACK returns it.
	Lapsed
	// GivenUp is like Lapsed, but the guest has left the address after a RELEASE or a NAK, or has adopted another.
	GivenUp
)

// endingByGuest is the podnet.GuestRenewal.Ending for a guest that has stopped using its address.
const endingByGuest = "guest"

// IsTaken reports whether the client has taken the lease, and still has it without a RELEASE or a NAK. It may have expired.
func (s Standing) IsTaken() bool { return s == InForce || s == Overdue }

// IsVoid reports whether the port still has an address that the server may give to another client.
func (s Standing) IsVoid() bool { return s == Rejected || s == Void }

// HasLapsed reports whether the port has lost its address.
func (s Standing) HasLapsed() bool { return s == Lapsed || s == GivenUp }

// OfEntry returns the standing of an entry's own lease. TestEntryHasTheNodesStanding lists the cases in which the node knows more.
func OfEntry(now time.Time, e podnet.Entry) Standing {
	d, r := e.DHCP, e.DHCP.Renewal
	hasLapsed := r.Lapsed.IsValid() || d.State == podnet.StateLost && !d.NeverLeased
	isGiven := now.Before(d.Expires.Add(time.Duration(r.Surplus) * time.Second))
	switch {
	case hasLapsed && (d.State == podnet.StateBound || r.Doubted && r.Ending == endingByGuest):
		return GivenUp
	case hasLapsed:
		return Lapsed
	case !e.Leased().IsValid():
		return None
	case r.Doubted && r.Surplus > 0 && isGiven:
		return Rejected
	case r.Doubted:
		return Void
	case d.State == podnet.StateOpen && !r.Used:
		return Unconfirmed
	case isGiven, d.Expires.IsZero():
		return InForce
	}
	return Overdue
}

// IsInUse reports whether a guest has taken the leased address of an entry, and is not known to have left it. A DISCOVER, a RELEASE
// or a NAK opens its port, but only its node can find out whether it has left. The same goes for an expiry, so time doesn't matter.
func IsInUse(e podnet.Entry) bool {
	s := OfEntry(time.Time{}, e)
	return (s == InForce || s.IsVoid()) && e.DHCP.Renewal.Ending != endingByGuest
}

// KnownEnd returns the end of the lease that the client of an entry is known to have been given, or the zero Time if it has none.
// A guest keeps its address for the time that its node assumes beyond that, unless another client gets it.
func KnownEnd(e podnet.Entry) time.Time {
	if e.DHCP.Expires.IsZero() {
		return time.Time{}
	}
	r := e.DHCP.Renewal
	return e.DHCP.Expires.Add((time.Duration(r.Surplus) - time.Duration(r.Assumed)) * time.Second)
}

// OfStation is like OfEntry for one of an entry's stations.
func OfStation(now time.Time, s podnet.Station) Standing { return OfEntry(now, StationAsEntry(s)) }

// StationAsEntry returns an entry that has only a station's lease.
func StationAsEntry(s podnet.Station) podnet.Entry {
	return podnet.Entry{Addrs: []netip.Prefix{s.Addr}, DHCP: podnet.DHCPStatus{State: s.State, Server: s.Server, Expires: s.Expires, Renewal: s.Renewal}}
}

// Kept is what a dhcp.Keeper knows about a lease that the node renews itself.
type Kept struct {
	// IsHeld says that the Keeper has the lease. IsKnown says that it has the lease or remembers its address.
	IsHeld, IsKnown bool
	// IsOfGuest says that the lease is for a VM. A pod loses its address at the expiry, but a guest may keep it.
	IsOfGuest bool
	// Expires is the zero Time for a lease without end.
	Expires time.Time
}

// OfKept returns the standing of a lease that a Keeper renews.
func OfKept(now time.Time, k Kept) Standing {
	switch {
	case !k.IsHeld && !k.IsKnown:
		return None
	case !k.IsHeld:
		return Lapsed
	case k.IsOfGuest && !k.Expires.IsZero() && !now.Before(k.Expires):
		return Overdue
	}
	return InForce
}
