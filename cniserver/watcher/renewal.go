// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"cmp"
	"math"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Renewal is the part of a State that lets the caller renew the lease in the guest's name.
type Renewal struct {
	// Pending keeps the lease from expiring, because the caller ends it with RenewalEnded. The caller sets it.
	Pending bool `json:"-"`
	// ByNode says that the lease's times come from Renewed.
	ByNode bool `json:"by_node,omitempty"`
	// Ended says that the caller has stopped renewing the lease.
	Ended bool `json:"ended,omitempty"`
	// Why is the cause in the latest RenewalEnded.
	Why Ending `json:"why,omitempty"`
	// Doubted says that a RELEASE or a NAK has ended the lease, and that the guest has not been found to use the address since.
	Doubted bool `json:"doubted,omitempty"`
	// Released says that it was a RELEASE. It lasts until the caller's second renewal, since the guest may be shutting down.
	Released bool `json:"released,omitempty"`
	// LapsedIdentity is the GuestIdentity of the lease of State.Lapsed, for as long as the caller may ask for it again.
	LapsedIdentity string `json:"lapsed_identity,omitempty"`
	// LapsedServer is the server of that lease, if that is known.
	LapsedServer netip.Addr `json:"lapsed_server,omitzero"`
	// GivenUntil is the end of the lease that the guest was given, if a NAK or a short renewal has made State.Lease end earlier.
	// The guest may not have heard of either.
	GivenUntil time.Time `json:"given_until,omitzero"`
	// KnownUntil is set if the end of the guest's lease rests on the assumption that it has renewed just before Resumed. It is the
	// end of the last lease that it is known to have been given.
	KnownUntil time.Time `json:"known_until,omitzero"`
	// LeaseTime is that of the latest lease which the guest has asked for itself. It is 0 once the server won't renew that lease.
	LeaseTime time.Duration `json:"lease_time,omitempty"`
	// Resumed is when the caller began to watch the guest, which may have renewed its lease just before. The caller sets it.
	Resumed time.Time `json:"-"`
	// Refusal is that of the latest Kept or RenewalEnded.
	Refusal podnet.Refusal `json:"refusal,omitzero"`
}

type (
	// Renewed says that the caller has renewed the guest's lease, or has got that of State.Lapsed back.
	Renewed struct{ Lease dhcp.Lease }

	// Kept says that the guest still uses its address, and that the lease's server has not answered the caller.
	Kept struct {
		// Refusal is optional.
		Refusal podnet.Refusal
	}

	// RenewalEnded says that the caller no longer keeps a lease for the guest. One that is still in force lasts for as long
	// as it was granted, unless the server won't renew it and another host has the address.
	RenewalEnded struct {
		// Why is optional. Without it, the lease just expires.
		Why Ending
		// Cause says the same for people.
		Cause string
		// Refusal is optional.
		Refusal podnet.Refusal
	}
)

// Ending is why the caller no longer keeps a lease for a guest.
type Ending string

const (
	// EndedByGuest means that the guest has stopped using the address.
	EndedByGuest Ending = "guest"
	// EndedByRefusal means that the server refuses the address. The caller then asks only rarely.
	EndedByRefusal Ending = "refusal"
	// EndedBySilence means that the server answers others, but not the requests for this guest.
	EndedBySilence Ending = podnet.EndingSilence
	// EndedByConflict means that another host has the address.
	EndedByConflict Ending = "conflict"
)

// IsByServer reports whether the server won't give the guest its address.
func (e Ending) IsByServer() bool { return e == EndedByRefusal || e == EndedBySilence }

func (Renewed) sighting()      {}
func (Kept) sighting()         {}
func (RenewalEnded) sighting() {}

// followRenewal applies what a sighting means for the caller's renewals.
func (n *stateTransition) followRenewal(seen Sighting) {
	switch e := seen.(type) {
	case Renewed:
		n.onRenewed(e.Lease)
	case Kept:
		n.onKept(e)
	case RenewalEnded:
		n.onRenewalEnded(e)
	case Decline:
		n.Renewal.LapsedIdentity = ""
	}
}

// confirmUse records that the guest has the port's address. The port stays open while the guest may be waiting for an OFFER.
func (n *stateTransition) confirmUse() {
	if n.now.Sub(n.StartedOver) >= exchangeTime {
		n.Phase, n.Overdue, n.Source = podnet.StateBound, false, netip.Addr{}
	}
	n.Confirmed, n.Void, n.Probe = true, false, dhcp.Lease{}
	if n.Renewal.Why == EndedByGuest {
		n.Renewal.Why, n.Renewal.Ended = "", false
	}
}

// infiniteTime stands for a lease without end where the zero Time means that there is no lease (RFC 2131, 3.3).
const infiniteTime = math.MaxUint32 * time.Second

// givenUntil returns the latest time until which the guest may rely on a lease, or the zero Time if it relies on none.
// knownUntil is the Renewal.KnownUntil that goes with it.
func (n *stateTransition) givenUntil() (end, knownUntil time.Time) {
	r := n.Renewal
	switch {
	case !n.Confirmed:
		return r.GivenUntil, r.KnownUntil
	case n.Lease.Expires.IsZero() && n.Lease.GuestIdentity != "":
		return n.now.Add(infiniteTime), time.Time{}
	}
	recorded := duetime.Latest(r.GivenUntil, n.Lease.Expires)
	if assumed := r.Resumed.Add(r.LeaseTime); assumed.After(recorded) {
		return assumed, cmp.Or(r.KnownUntil, recorded)
	}
	return recorded, r.KnownUntil
}

// restoreGivenLease lets a guest that still uses its address go on with a lease that ends at some time.
func (n *stateTransition) restoreGivenLease(end time.Time) {
	n.Lease.Expires = end
	if end.Sub(n.now) > infiniteTime/2 {
		n.Lease.Expires = time.Time{}
	}
	n.Renewal.GivenUntil = time.Time{}
	n.Renewal.Doubted = false
	n.Renewal.Ended = n.Renewal.Why.IsByServer()
	n.confirmUse()
}

// onKept lets the guest keep its address. A lease that it has released counts as expired.
func (n *stateTransition) onKept(e Kept) {
	if !n.Lease.Addr.IsValid() || !n.Renewal.Pending {
		return
	}
	switch {
	case n.now.Before(n.Renewal.GivenUntil):
		n.restoreGivenLease(n.Renewal.GivenUntil)
	case n.Void:
		n.Lease.Expires = n.now
	}
	if n.hasExpired(n.Lease) {
		n.Renewal = n.Renewal.withoutDoubts()
	}
	n.Renewal.Refusal = e.Refusal
	n.confirmUse()
}

// withoutDoubts returns r without what RELEASEs, NAKs and checks have said against the lease.
func (r Renewal) withoutDoubts() Renewal {
	return Renewal{Pending: r.Pending, ByNode: r.ByNode, LeaseTime: r.LeaseTime, Resumed: r.Resumed}
}

// onRenewalEnded takes the address from the port if no lease covers it, and reports the cause.
func (n *stateTransition) onRenewalEnded(e RenewalEnded) {
	if e.Why == "" {
		n.Renewal = Renewal{Ended: true}
		return
	}
	isNews := e.Why != n.Renewal.Why
	addr := n.Lease.Addr.Addr()
	if given, known := n.givenUntil(); e.Why.IsByServer() && n.now.Before(given) {
		n.restoreGivenLease(given)
		n.Renewal.KnownUntil = known
		n.Renewal.LeaseTime = 0 // Otherwise each migration would prolong the lease.
	}
	switch {
	case !addr.IsValid() && n.Renewal.Why == EndedByRefusal:
		e.Why = EndedByRefusal // The refusal has been reported, and stands until a server grants the address.
	case !addr.IsValid():
		if isNews {
			n.reportEnding(e, "the VM doesn't get its former address %s back", n.Lapsed)
		}
	case e.Why == EndedByGuest && (n.Void || n.Renewal.Released):
		if !n.Void {
			unused := n.Lease
			n.effects.Unused = &unused
		}
		n.reportEnding(e, "the VM gives up the address %s after a DHCP RELEASE or NAK", addr)
		if !n.HasAdopted {
			n.allowAnyAddress()
		}
		n.noteLapse()
		n.dropLease()
	case n.Void, n.hasExpired(n.Lease), e.Why == EndedByConflict && n.Renewal.Why.IsByServer():
		n.Confirmed = n.Confirmed || e.Why != EndedByGuest // The other causes are found only for an address in use.
		n.Renewal.Ended = false
		how := "has ended"
		if n.Renewal.Released {
			how = "has ended with the guest's RELEASE"
		}
		n.endLease(how + ", and " + e.Cause)
	default:
		n.Renewal.Ended = true
		if isNews {
			n.reportEnding(e, "the VM keeps the address %s only until its DHCP lease ends", addr)
		}
	}
	n.Renewal.Why = e.Why
	n.Renewal.Refusal = e.Refusal
}

func (n *stateTransition) reportEnding(e RenewalEnded, format string, addr netip.Addr) {
	reason := podevent.DHCPRenewalEnded
	if e.Why == EndedByGuest {
		reason = podevent.DHCPLeaseGivenUp
	}
	n.addEvent(e.Why != EndedByGuest, reason, format+", because %s", addr, e.Cause)
}

// onRenewed extends the lease. Its settings stay, because the guest hasn't heard of any new ones.
func (n *stateTransition) onRenewed(lease dhcp.Lease) {
	addr := lease.Addr.Addr()
	next := n.Renewal.withoutDoubts()
	if addr == n.Lapsed && n.Renewal.LapsedIdentity != "" {
		n.onAck(lease)
	}
	if !n.hasAddress(addr) || !n.Confirmed && !n.Renewal.Pending {
		return
	}
	next.ByNode, next.Released = true, n.Renewal.Released && n.Void
	if given, known := n.givenUntil(); !lease.Expires.IsZero() && given.After(lease.Expires) {
		next.GivenUntil = given
		if !known.IsZero() {
			next.KnownUntil = duetime.Latest(known, lease.Expires)
		}
	}
	n.Renewal = next
	n.confirmUse()
	n.Lease.Server = lease.Server
	n.Lease.ServerHW = lease.ServerHW
	n.Lease.GuestIdentity = lease.GuestIdentity
	n.Lease.Acquired = lease.Acquired
	n.Lease.Renew = lease.Renew
	n.Lease.Rebind = lease.Rebind
	n.Lease.Expires = lease.Expires
}

// noteLapse records that a lease which the guest has used is ending.
func (n *stateTransition) noteLapse() {
	n.Lapsed = n.Lease.Addr.Addr()
	if !n.Renewal.Ended {
		n.Renewal = Renewal{LapsedIdentity: n.Lease.GuestIdentity, LapsedServer: n.Lease.Server, Doubted: n.Renewal.Doubted}
	}
}

// expiryTime returns when the port loses its lease, or the zero Time if that is not in sight.
func (s State) expiryTime() time.Time {
	if s.Renewal.Pending {
		return time.Time{}
	}
	return s.Lease.Expires
}

// publishedExpiry returns the end of the lease for the entry, which can show the lease that the guest was given only as a surplus.
func (s State) publishedExpiry() time.Time {
	if given := s.Renewal.GivenUntil; s.Void && given.After(s.StartedOver) {
		return duetime.Earliest(s.Lease.Expires, given.Add(-time.Second))
	}
	return s.Lease.Expires
}

// publishedRenewal returns what the node to which the guest migrates needs to go on renewing.
func (s State) publishedRenewal() podnet.GuestRenewal {
	r := podnet.GuestRenewal{Doubted: s.Renewal.Doubted, Ending: string(s.Renewal.Why), Refusal: s.Renewal.Refusal}
	if s.Renewal.LapsedIdentity != "" && !s.Lease.Addr.IsValid() {
		r.Identity = s.Renewal.LapsedIdentity
		r.Lapsed = s.Lapsed
		r.LapsedServer = s.Renewal.LapsedServer
		return r
	}
	r.Used = s.Confirmed && s.Phase == podnet.StateOpen
	if s.Lease.GuestIdentity == "" {
		r = podnet.GuestRenewal{Used: r.Used, Doubted: r.Doubted && s.Void}
		if s.Renewal.Why == EndedByGuest && s.Confirmed {
			r.Ending = string(EndedByGuest)
		}
		return r
	}
	r.Identity = s.Lease.GuestIdentity
	r.ByNode = s.Renewal.ByNode
	r.Released = s.Renewal.Released
	r.LeaseTime = uint32(s.Renewal.LeaseTime / time.Second)
	r.Surplus = secondsBetween(s.publishedExpiry(), s.Renewal.GivenUntil)
	if !s.Renewal.KnownUntil.IsZero() {
		r.Assumed = secondsBetween(s.Renewal.KnownUntil, duetime.Latest(s.publishedExpiry(), s.Renewal.GivenUntil))
	}
	if !s.Lease.Rebind.IsZero() && s.Lease.Rebind.Before(s.Lease.Expires) {
		r.Margin = uint32(s.Lease.Expires.Sub(s.Lease.Rebind) / time.Second)
	}
	return r
}

// secondsBetween returns the whole seconds by which end is later than start, or 0 if it isn't.
func secondsBetween(start, end time.Time) uint32 {
	return uint32(min(max(end.Sub(start), 0), infiniteTime) / time.Second)
}
