// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// State is what is known of a guest's port, and what has been reported of it. It is a
// value: Next returns a new one. JSON keeps all of it.
//
// A port is open until there is evidence of its address, and again whenever the guest looks for a new one. Port security then
// restricts the guest to its MAC address alone. A port is bound, and the guest is restricted to its address too, after
// an ACK to the guest, the guest's own ARP for the address that is already known, or when OVN has learned the address.
// A port is lost when the lease of an address that the guest had ends.
type State struct {
	// Chooses says that the guest may choose its address itself, and that OVN learns
	// it. The caller sets it.
	Chooses bool `json:"chooses,omitempty"`
	// Answered says that OVN answers the guest's DHCP client, so the guest has the address that OVN
	// gives it. Of the other fields, only Noticed, which limits the rate of warnings, matters then. The caller sets it.
	Answered bool `json:"answered,omitempty"`
	// Unseen says that the guest's frames can pass the node unseen, as with a virtual function. So it may
	// have renewed a lease that seems to have ended. The caller sets it.
	Unseen bool `json:"unseen,omitempty"`
	// StaticOnly says that the network has no DHCPv4 server, so the guest isn't expected to get a lease. The caller
	// sets it.
	StaticOnly bool `json:"static_only,omitempty"`
	// Absent says that the guest can't send on the port yet: its pod has not started, or it is still migrating there.
	// Nothing is reported about its silence. The caller sets it, and Present or the guest's own frames clear it.
	Absent bool `json:"absent,omitempty"`
	// HasAdopted says that the guest uses an IPv4 address that it has adopted, so its port can be bound without a lease.
	// The caller sets it for a new port, and Adopted changes it.
	HasAdopted bool `json:"has_adopted,omitempty"`
	// Phase is podnet.StateOpen, StateBound or StateLost.
	Phase string `json:"phase"`
	// Lease is the lease that the port's address is from, or the zero Lease if the port has no address. The port keeps
	// its lease while it is open, that is, while port security allows any address.
	Lease dhcp.Lease `json:"lease,omitzero"`
	// Confirmed says that the guest was seen to have the lease.
	Confirmed bool `json:"confirmed,omitempty"`
	// Void says that the guest has released the lease, that a server has rejected it, or that it may have ended. The
	// address may be given to another client, so only an ACK, Renewed or Kept makes it the guest's again.
	Void bool `json:"void,omitempty"`
	// Probe is the lease that an ADD got on behalf of the guest. It stays until the guest has that lease or another
	// one.
	Probe dhcp.Lease `json:"probe,omitzero"`
	// Second is a lease that another DHCP client of the guest got while Lease was in force. The caller must find out
	// whether the guest still has the port's address, and report Abandoned if it hasn't.
	Second dhcp.Lease `json:"second,omitzero"`
	// Lapsed is the address whose lease has ended, until the port has another lease. A renewal may have been missed.
	Lapsed netip.Addr `json:"lapsed,omitzero"`
	// Renewal is about renewals that the caller makes in the guest's name.
	Renewal Renewal `json:"renewal,omitzero"`
	// Source is the address, other than its lease's, from which the guest's DHCP client sends while the port is open.
	Source netip.Addr `json:"source,omitzero"`
	// Untimed says that a server was seen to grant a lease without T1 and T2, so that an ACK without them is normal on
	// this network, and need not be the answer to an INFORM.
	Untimed bool `json:"untimed,omitempty"`
	// MayOverrideServer says that there has been a ServerOverride on the port.
	MayOverrideServer bool `json:"may_override_server,omitempty"`
	// TrustedServer is the port's latest server since then. It outlasts the lease.
	TrustedServer netip.Addr `json:"trusted_server,omitzero"`

	// Opened is when port security began to allow any address on the port, or when the guest began to run there.
	// StartedOver is when the guest was last seen to look for an address, or to choose one.
	Opened      time.Time `json:"opened,omitzero"`
	StartedOver time.Time `json:"started_over,omitzero"`
	// Overdue says that an Event has already reported that the guest's address has been unconfirmed for too long, so
	// that port security allows any address.
	Overdue bool `json:"overdue,omitempty"`

	// Moves are the times of the latest address changes.
	Moves []time.Time `json:"moves,omitempty"`
	Reports
}

// Reports are what was last written about a port to the pod's annotation and Events, and when.
type Reports struct {
	// Published is the latest Publication that Next has returned. Writes are the times of the recent publications.
	Published Publication `json:"published,omitzero"`
	Writes    []time.Time `json:"writes,omitempty"`

	// Claim is the address that the guest last sent ARP from without having a lease for it.
	Claim claim `json:"claim,omitzero"`
	// Noticed maps the reason of each rate-limited warning Event to when it was last reported.
	Noticed map[string]time.Time `json:"noticed,omitempty"`
}

// NewState returns the state of a port at its ADD, without an address.
func NewState(now time.Time) State {
	now = wallTime(now)
	return State{Phase: podnet.StateOpen, Opened: now, Reports: Reports{Published: Publication{State: podnet.StateOpen}}}
}

// Migrated returns the state of a port to which a guest has migrated with its lease. phase is the phase of the guest's
// previous port; "" stands for podnet.StateOpen.
func Migrated(now time.Time, phase string, lease dhcp.Lease) State {
	s := NewState(now)
	s.Lease = lease
	if phase != "" {
		s.Phase = phase
	}
	s.Confirmed = s.Phase == podnet.StateBound
	s.Published = s.Publication()
	return s
}

// Publication is the state of a port as it is written to the pod's annotation.
type Publication struct {
	// State is podnet.StateOpen, StateBound or StateLost.
	State string `json:"state"`
	// Source is the address, other than its lease's, from which the guest's DHCP client sends while the port is open.
	Source netip.Addr `json:"source,omitzero"`
	// Addr is the zero Prefix if there is no address. The fields below are then zero, too.
	Addr    netip.Prefix `json:"addr,omitzero"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
	Server  netip.Addr   `json:"server,omitzero"`
	// ServerRoute is the static route to Server, if one applies. The target of a migration needs it.
	ServerRoute dhcp.Route `json:"server_route,omitzero"`
	// ClientID is the client identifier of the lease, in hexadecimal, or empty if none was sent.
	ClientID string `json:"client_id,omitempty"`
	// Expires is zero for a lease without end.
	Expires time.Time `json:"expires,omitzero"`
	// Renewal can also be set without an address.
	Renewal podnet.GuestRenewal `json:"renewal,omitzero"`
}

// Publication returns the port's current state for the annotation. It can be newer than what was published, since the
// number of writes is limited.
func (s State) Publication() Publication {
	return Publication{
		State:       s.Phase,
		Source:      s.Source,
		Addr:        s.Lease.Addr,
		Gateway:     s.Lease.Gateway,
		Server:      s.Lease.Server,
		ServerRoute: s.Lease.ServerRoute(),
		ClientID:    hex.EncodeToString(s.Lease.ClientID),
		Expires:     s.publishedExpiry(),
		Renewal:     s.publishedRenewal(),
	}
}

func (p Publication) equal(q Publication) bool {
	return p.equalExceptExpiry(q) && p.Expires.Equal(q.Expires)
}

// equalExceptExpiry reports whether two publications are equal except for Expires.
func (p Publication) equalExceptExpiry(q Publication) bool {
	p.Expires, q.Expires = time.Time{}, time.Time{}
	p.Renewal.Margin, p.Renewal.LeaseTime = q.Renewal.Margin, q.Renewal.LeaseTime // They vary with the lease time.
	return p == q
}

// Effects are the actions that the caller has to carry out after State.Next has processed an observation.
type Effects struct {
	Events []Event
	// Unused is a lease to release, or nil. The node acquired it, but the guest doesn't use it.
	Unused *dhcp.Lease
	// Publish is the new state for the pod's annotation, which replaces the previous one. It is nil if nothing has
	// changed.
	Publish *Publication
}

// Event is a Kubernetes Event on the pod.
type Event struct {
	Warning bool
	// Reason is one of the Reason constants.
	Reason, Message string
}

// Reasons of Events.
const (
	ReasonAddressChanged  = podevent.DHCPAddressChanged  // "DHCPAddressChanged"
	ReasonAddressRefused  = podevent.DHCPAddressRefused  // "DHCPAddressRefused"
	ReasonClientIDDiffers = podevent.DHCPClientIDDiffers // "DHCPClientIDDiffers"
	ReasonLeaseLost       = podevent.DHCPLeaseLost       // "DHCPLeaseLost"
	ReasonProbeExpired    = podevent.DHCPProbeExpired    // "DHCPProbeExpired"
	ReasonPortOpen        = podevent.PortSecurityOpen    // "PortSecurityOpen"
	ReasonClaimDropped    = podevent.PortSecurityDropped // "PortSecurityDropped"
	ReasonForeignMAC      = podevent.ForeignMACDropped   // "ForeignMACDropped"
	ReasonVirtualMAC      = podevent.VirtualMACDropped   // "VirtualMACDropped"
	ReasonServerTraffic   = podevent.DHCPServerBlocked   // "DHCPServerBlocked"
	ReasonOverrun         = podevent.GuestFloods         // "GuestFloods"
)

const (
	// openLimit is how long port security may allow any address on a port before an Event reports it.
	openLimit = time.Minute
	// exchangeTime is how long after the start of a new DHCP exchange the guest's ARP doesn't count as confirming its
	// old address. A port that was restricted to that address would drop the OFFER of another one.
	exchangeTime = 10 * time.Second
	// voidLimit is how long a port keeps an address that was released or rejected. An ACK for the address may still
	// follow.
	voidLimit = time.Minute

	// movesPerMinute limits the changes of a port's address.
	movesPerMinute = 6
	// writesPerMinute limits how often a port's state is written to the pod's annotation. expiryInterval is the minimum
	// time between two publications that differ in Expires alone.
	writesPerMinute = 12
	expiryInterval  = 10 * time.Second

	// claimInterval is the minimum time between two Events about ARP from an address that the guest doesn't have, and
	// claimRepeat the minimum time between two such Events about the same address.
	claimInterval = 10 * time.Second
	claimRepeat   = 5 * time.Minute
	// noticeInterval is the minimum time between two warning Events with the same reason about one port.
	noticeInterval = time.Minute
)

// Deadline returns when Next must be called with a Tick, or the zero Time if that never happens.
func (s State) Deadline() time.Time {
	if s.Answered {
		return time.Time{}
	}
	at := duetime.Earliest(s.expiryTime(), s.Second.Expires, s.adoptedBindTime())
	if s.needsUnconfirmedAddressWarning() {
		at = duetime.Earliest(at, s.Opened.Add(openLimit))
	}
	return duetime.Earliest(at, s.Claim.nextReportTime(), s.nextPublishTime())
}

// needsUnconfirmedAddressWarning reports whether an Event will be due once the guest's address has been unconfirmed for
// openLimit.
func (s State) needsUnconfirmedAddressWarning() bool {
	return s.Phase == podnet.StateOpen && !s.Overdue && !s.Absent
}

// nextPublishTime returns when the port's state is next to be written to the annotation, or the zero Time if that is up
// to date.
func (s State) nextPublishTime() time.Time {
	want := s.Publication()
	var at time.Time
	switch {
	case want.equal(s.Published):
		return time.Time{}
	case len(s.Writes) == 0:
		return s.Opened // in the past: it is due at once
	case len(s.Writes) >= writesPerMinute:
		at = s.Writes[0].Add(time.Minute)
	}
	last := s.Writes[len(s.Writes)-1]
	if want.equalExceptExpiry(s.Published) {
		last = last.Add(expiryInterval)
	}
	if at.Before(last) {
		return last
	}
	return at
}

// withinLastMinute returns the times that are less than a minute before now.
func withinLastMinute(now time.Time, times []time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(times), func(t time.Time) bool { return now.Sub(t) >= time.Minute })
}

// claim is an address that a guest claims by ARP without having it.
type claim struct {
	// Addr is the latest claimed address, and Message the text of its Event. Message is
	// empty if the claim is not worth an Event.
	Addr    netip.Addr `json:"addr,omitzero"`
	Message string     `json:"message,omitempty"`
	// Pending says that the Event is yet to be created. Reported and At are the address and the time of the last Event.
	Pending  bool       `json:"pending,omitempty"`
	Reported netip.Addr `json:"reported,omitzero"`
	At       time.Time  `json:"at,omitzero"`
}

// nextReportTime returns when to create the Event about the guest's ARP from a wrong address, or the zero Time if none
// is pending.
func (c claim) nextReportTime() time.Time {
	if !c.Pending {
		return time.Time{}
	}
	return c.At.Add(claimInterval)
}
