// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package leaseend says what a pod's annotation tells about the end of a lease. Not every renewal is written
// there, so the time in an entry may be just a lower bound.
package leaseend

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Values of End.Kind.
const (
	Exact   = "exact"
	AtLeast = "atLeast"
	Never   = "never"
	Unknown = "unknown"
)

// ShortestWrittenRenewal is the least renewal time (T1) at which a node writes every renewal of a pod's lease to the entry.
const ShortestWrittenRenewal = 10 * time.Minute

// End is what is known about the end of a lease. The zero value stands for no lease.
type End struct {
	Kind string
	// Time is set for Exact and AtLeast.
	Time time.Time
	// Renews is when Exact turns into AtLeast; zero for never.
	Renews time.Time
}

// Of returns the end of an entry's lease at the time when the entry was written. guest says that the pod runs a
// virtual machine.
func Of(e podnet.Entry, guest bool) End {
	d := e.DHCP
	// An address that a guest has chosen has no identity, although the entry keeps the server of the lease before it.
	isGranted := d.Server.IsValid() && (!guest || d.Answer != nil || d.Renewal.Identity != "")
	switch {
	case !e.Leased().IsValid():
		return End{}
	case e.Static.IPv4().IsValid(), d.StaticOnly && d.Expires.IsZero():
		return End{Kind: Never}
	case d.Expires.IsZero() && d.Renews.IsZero() && isGranted:
		return End{Kind: Never}
	case d.Expires.IsZero(): // another program has the lease, the guest may have chosen the address, or its renewals were not seen
		return End{Kind: Unknown}
	case !d.Renews.IsZero(), guest && d.State == podnet.StateBound:
		return End{Kind: Exact, Time: d.Expires, Renews: d.Renews}
	}
	return End{Kind: AtLeast, Time: d.Expires} // an older daemon's entry, or a guest whose exchanges were not seen
}

// MayBeChosen reports whether an entry's address is one that a guest uses without a recorded lease, as when the controller has
// learned it from ARP. The entry's server is then that of an earlier lease.
func MayBeChosen(e podnet.Entry, guest bool) bool {
	d := e.DHCP
	isWithoutTimes := d.Expires.IsZero() && d.Renews.IsZero()
	return guest && d.State == podnet.StateBound && isWithoutTimes && Of(e, guest).Kind == Unknown
}

// HasPassed reports whether the end that an entry records for its bound lease has passed. The lease has then ended, unless it was
// renewed without a write.
func HasPassed(now time.Time, d podnet.DHCPStatus) bool {
	// The recorded time is rounded down to a second.
	return d.State == podnet.StateBound && !d.Expires.IsZero() && now.Sub(d.Expires) >= time.Second
}

// AreRenewalsWritten reports whether a working node writes every renewal of a pod's lease to its entry.
func AreRenewalsWritten(d podnet.DHCPStatus) bool {
	if d.Renews.IsZero() || d.LeaseTime == 0 {
		return false
	}
	const rounding = 2 * time.Second
	acquired := d.Expires.Add(-time.Duration(d.LeaseTime) * time.Second)
	return d.Renews.Sub(acquired) >= ShortestWrittenRenewal+rounding
}

// At returns what is still known at a later time.
func (e End) At(now time.Time) End {
	switch {
	case e.Time.IsZero():
		return e
	case !now.Before(e.Time):
		return End{Kind: Unknown}
	case !e.Renews.IsZero() && !now.Before(e.Renews):
		return End{Kind: AtLeast, Time: e.Time}
	}
	return e
}
