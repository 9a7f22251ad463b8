// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// buildEntry returns the annotation's entry of an attachment: its lease, if it has one, and the state of the lease, which
// is empty until the first one. routes are its routes that are in the pod.
func buildEntry(a state.Attachment, leaseState string, lease dhcp.Lease, routes []dhcp.Route) podnet.Entry {
	e := podnet.Entry{MAC: a.HardwareAddr(), Role: podnet.RoleSecondary, IPAMMode: podnet.IPAMTypeDHCP, DHCP: podnet.DHCPStatus{
		State: leaseState, ClientID: a.ClientID, IPv6: a.IPv6 != nil, Server: lease.Server, Expires: lease.Expires.UTC().Truncate(time.Second),
	}}
	e.DHCP.IPv6Only = !a.HasIPv4()
	e.DHCP.StaticOnly = a.StaticOnly
	e.NIC = a.NIC()
	e.Static = a.Static
	e.Claims = a.Claims
	e.DHCP.Broadcast = leaseState == "" && !a.IsVM()
	if lease.Addr.IsValid() {
		e.Addrs = []netip.Prefix{lease.Addr}
	}
	if lease.Gateway.IsValid() {
		e.Gateways = []netip.Addr{lease.Gateway}
	}
	if a.AddressKind() == state.GuestOVN && a.IPAM != nil {
		e.DHCP.Release = a.IPAM.Release
	}
	if a.OVNAnswersGuest() {
		e.DHCP.Answer = &podnet.Answer{}
		if lease.Addr.IsValid() {
			e.DHCP.Answer, _ = buildOVNAnswer(lease, a.MTU)
			e.DHCP.Renewal.Refusal = podnet.Refusal(lease.Refusal)
		}
	}
	for _, r := range routes {
		if r.Gateway.IsValid() && r.Dst.Bits() > 0 {
			e.Routes = append(e.Routes, podnet.Route{Dest: r.Dst, NextHop: r.Gateway})
		}
	}
	return e
}

// EntryWithoutLease returns the annotation entry of an attachment without a lease.
func EntryWithoutLease(a state.Attachment, state string) podnet.Entry {
	return buildEntry(a, state, dhcp.Lease{}, nil)
}

// LeasedEntry returns the annotation entry of an attachment that has a lease. routes are the lease's routes that are
// installed in the pod. A guest that asks the DHCP server itself may still get another address, so its entry has the
// state "open", in which its port isn't restricted to the leased address.
func LeasedEntry(a state.Attachment, lease dhcp.Lease, routes []dhcp.Route) podnet.Entry {
	state := podnet.StateBound
	switch {
	case a.GuestSetsIPv4() && !a.NeedsNoLease(lease):
		state = podnet.StateOpen
	case a.OVNAnswersGuest() && !lease.Addr.IsValid(): // it has started without a lease
		state = podnet.StateLost
	}
	e := buildEntry(a, state, lease, routes)
	e.DHCP.NeverLeased = state == podnet.StateLost
	if state == podnet.StateOpen {
		e.DHCP.Source = netip.IPv4Unspecified() // a guest that boots has no address
		e.DHCP.Renewal.Identity = lease.GuestIdentity
		e.DHCP.ClientID = cmp.Or(a.ClientID, unlessDefault(hex.EncodeToString(lease.ClientID), a.MAC))
	}
	if !a.IsVM() && !lease.Expires.IsZero() {
		e.DHCP.Renews = lease.Renew.UTC().Truncate(time.Second)
		e.DHCP.LeaseTime = uint32(lease.Expires.Sub(lease.Acquired).Round(time.Second) / time.Second)
	}
	return e
}

// GuestEntry returns the annotation entry for what the node has observed on a guest's port.
func GuestEntry(a state.Attachment, p watcher.Publication) podnet.Entry {
	a.ClientID = unlessDefault(p.ClientID, a.MAC)
	var lease dhcp.Lease
	if p.Addr.IsValid() {
		lease = dhcp.Lease{Addr: p.Addr, Gateway: p.Gateway, Server: p.Server, Expires: p.Expires}
	}
	e := buildEntry(a, p.State, lease, []dhcp.Route{p.ServerRoute})
	e.DHCP.Source = dhcpSource(a, p)
	e.DHCP.Renewal = p.Renewal
	if a.Watched != nil && a.HasVF() && (!lease.Expires.IsZero() || a.Watched.State.Void) {
		e.DHCP.Renews = a.Watched.State.Opened.UTC().Truncate(time.Second) // a past time, since the node may miss renewals on a VF
	}
	return e
}

// unlessDefault returns a client identifier, or "" if it is the default one for a MAC address.
func unlessDefault(clientID, mac string) string {
	if strings.EqualFold(clientID, "01"+strings.ReplaceAll(mac, ":", "")) {
		return ""
	}
	return clientID
}

// dhcpSource returns the address, other than that of its lease, from which a guest may send to DHCP servers. It is
// 0.0.0.0 if there is none, and the zero Addr if the node can't tell. The controller then allows every free address.
func dhcpSource(a state.Attachment, p watcher.Publication) netip.Addr {
	switch {
	case a.HasVF(): // its requests may pass the node unseen
		return netip.Addr{}
	case p.State == podnet.StateOpen && !p.Source.IsValid():
		return netip.IPv4Unspecified()
	}
	return p.Source
}

// SameEntry reports whether two annotation entries give a port the same addresses, state and DHCP settings.
func SameEntry(e, want podnet.Entry) bool {
	is, wanted := e.DHCP, want.DHCP
	want.Adoption = e.Adoption // that is the controller's part
	return e.MAC.String() == want.MAC.String() && e.IPAMMode == want.IPAMMode && slices.Equal(e.AllAddrs(), want.AllAddrs()) &&
		slices.Equal(e.Gateways, want.Gateways) && is.State == wanted.State &&
		is.ClientID == wanted.ClientID && is.IPv6 == wanted.IPv6 && is.IPv6Only == wanted.IPv6Only &&
		is.StaticOnly == wanted.StaticOnly && is.Answer.Equal(wanted.Answer) &&
		e.Static.SameRequest(want.Static) && e.Static.Granted() == want.Static.Granted() &&
		e.Static.LacksApplianceAnswer() == want.Static.LacksApplianceAnswer() &&
		slices.Equal(e.Static.Privileges().Roles, want.Static.Privileges().Roles) // a controller of v0.4.0 drops them when it writes
}

// LeaseFromEntry returns the lease that an annotation entry describes; it has no address if the entry has none.
// toLeaseClock converts a time of the wall clock to the keeper's clock.
func LeaseFromEntry(e podnet.Entry, toLeaseClock func(time.Time) time.Time) (lease dhcp.Lease) {
	lease.Addr, lease.Server = e.Leased(), e.DHCP.Server
	if i := slices.IndexFunc(e.Gateways, netip.Addr.Is4); i >= 0 {
		lease.Gateway = e.Gateways[i]
	}
	for _, r := range e.Routes {
		lease.Routes = append(lease.Routes, dhcp.Route{Dst: r.Dest, Gateway: r.NextHop})
	}
	if !e.DHCP.Expires.IsZero() {
		lease.Expires = toLeaseClock(e.DHCP.Expires)
	}
	if answer := e.DHCP.Answer; answer != nil {
		lease = withOVNAnswer(lease, answer)
		if answer.LeaseTime == 0 {
			lease.Refusal = dhcp.Refusal(e.DHCP.Renewal.Refusal)
			lease.Refusal.Server = cmp.Or(lease.Refusal.Server, lease.Server) // An older controller doesn't copy the refusal.
		}
		if !lease.Expires.IsZero() { // so that buildOVNAnswer gives the same lease time again
			lease.Acquired = lease.Expires.Add(-guestLeaseDivisor * time.Duration(answer.LeaseTime) * time.Second)
		}
	}
	return lease
}

// MigratedState returns the state of the port of a guest that has migrated here, or will do so. The annotation entry is
// that of the pod that the guest runs in, or of the port's own pod.
func MigratedState(now time.Time, mac net.HardwareAddr, e podnet.Entry, toLeaseClock func(time.Time) time.Time) watcher.State {
	lease := LeaseFromEntry(e, toLeaseClock)
	lease.HardwareAddr = mac
	lease.ClientID, _ = hex.DecodeString(e.DHCP.ClientID) // it was checked when it was read
	port := watcher.Migrated(now, e.DHCP.State, lease)
	port.HasAdopted = e.DHCP.State == podnet.StateBound && state.HasAdoptedIPv4(e.Adoption)
	if !e.DHCP.Source.IsUnspecified() {
		port.Source = e.DHCP.Source
		port.Published.Source = e.DHCP.Source
	}
	return withInheritedRenewal(port, standing.OfEntry(now, e), e.DHCP.Renewal)
}

// withInheritedRenewal returns the state of a migrated guest's port with what its previous node knew for renewals.
func withInheritedRenewal(port watcher.State, stands standing.Standing, r podnet.GuestRenewal) watcher.State {
	switch {
	case r.Identity == "" && !r.Used && !r.Doubted:
		return port
	case stands.HasLapsed():
		port.Lapsed = cmp.Or(r.Lapsed, port.Source)
		port.Renewal = watcher.Renewal{LapsedIdentity: r.Identity, LapsedServer: r.LapsedServer, Doubted: r.Doubted}
	default:
		port.Lease.GuestIdentity = r.Identity
		port.Renewal = watcher.Renewal{ByNode: r.ByNode, Doubted: r.Doubted, Released: r.Released, Ended: r.Ending != "" && !stands.IsVoid()}
		port.Renewal.LeaseTime = time.Duration(r.LeaseTime) * time.Second
		port.Void = stands.IsVoid()
		port.Confirmed = stands == standing.InForce || stands == standing.Overdue
		if r.Surplus > 0 {
			port.Renewal.GivenUntil = port.Lease.Expires.Add(time.Duration(r.Surplus) * time.Second)
		}
		if r.Assumed > 0 {
			port.Renewal.KnownUntil = port.Lease.Expires.Add((time.Duration(r.Surplus) - time.Duration(r.Assumed)) * time.Second)
		}
		if r.Margin > 0 {
			port.Lease.Rebind = port.Lease.Expires.Add(-time.Duration(r.Margin) * time.Second)
		}
	}
	port.Renewal.Why = watcher.Ending(r.Ending)
	port.Renewal.Refusal = r.Refusal
	port.Published = port.Publication()
	return port
}

// LearnedLease returns the lease of an annotation entry whose address the controller has learned from the guest's
// traffic. Such an entry has the state "bound" and no expiry, since no server has granted the address. It returns nil
// for any other entry.
func LearnedLease(a state.Attachment, e podnet.Entry) *dhcp.Lease {
	if e.DHCP.State != podnet.StateBound || !e.DHCP.Expires.IsZero() || !e.Leased().IsValid() || e.MAC.String() != a.MAC {
		return nil
	}
	lease := LeaseFromEntry(e, nil)
	lease.HardwareAddr = e.MAC
	return &lease
}

// guestLeaseDivisor is the ratio of the node's lease time to the lease time that OVN grants the guest.
const guestLeaseDivisor = 4

// GuestLeaseTime returns the lease time that OVN gives a guest. With 0, a controller of any version keeps OVN from answering.
func GuestLeaseTime(lease dhcp.Lease) time.Duration {
	switch {
	case lease.IsRefused():
		return 0
	case lease.Expires.IsZero():
		return podnet.MaxAnswerLeaseTime
	}
	return min(podnet.MaxAnswerLeaseTime, lease.Expires.Sub(lease.Acquired)/guestLeaseDivisor)
}

// buildOVNAnswer returns the DHCP options that OVN sends to a guest for its lease, on a network with this MTU. omitted are
// the values that OVN can't pass on.
func buildOVNAnswer(lease dhcp.Lease, mtu int) (answer *podnet.Answer, omitted []string) {
	answer = &podnet.Answer{LeaseTime: int(GuestLeaseTime(lease) / time.Second), Domain: lease.Domain, MTU: state.PodMTU(mtu, lease.MTU)}
	answer.DNS = truncateValues(lease.DNS, podnet.MaxAnswerAddrs, &omitted)
	answer.NTP = truncateValues(lease.NTP, podnet.MaxAnswerAddrs, &omitted)
	for _, r := range truncateValues(lease.Routes, podnet.MaxAnswerRoutes, &omitted) {
		hop := r.Gateway
		if !hop.IsValid() {
			hop = netip.IPv4Unspecified()
		}
		answer.Routes = append(answer.Routes, podnet.Route{Dest: r.Dst, NextHop: hop})
	}
	omitted = append(omitted, podnet.Texts(lease.Unusable)...)
	room := podnet.MaxAnswerSearch
	for _, name := range lease.Search {
		room -= len(name) + 2
		if room < 0 {
			omitted = append(omitted, name)
			continue
		}
		answer.Search = append(answer.Search, name)
	}
	return answer, omitted
}

// AsSentToGuestByOVN returns a lease with only the settings that OVN sends to a guest, on a network with this MTU. A lease that
// was read from an annotation entry has no others, so it can be compared with a server's lease only in this form.
func AsSentToGuestByOVN(lease dhcp.Lease, mtu int) dhcp.Lease {
	answer, _ := buildOVNAnswer(lease, mtu)
	lease.Routes = nil
	return withOVNAnswer(lease, answer)
}

// withOVNAnswer returns a lease with the DHCP options that OVN sends to the guest. The answer's routes are added to the
// lease's.
func withOVNAnswer(lease dhcp.Lease, answer *podnet.Answer) dhcp.Lease {
	lease.DNS = answer.DNS
	lease.NTP = answer.NTP
	lease.Domain = answer.Domain
	lease.Search = answer.Search
	lease.MTU = answer.MTU
	for _, r := range answer.Routes {
		if r.NextHop.IsUnspecified() {
			r.NextHop = netip.Addr{}
		}
		lease.Routes = append(lease.Routes, dhcp.Route{Dst: r.Dest, Gateway: r.NextHop})
	}
	return lease
}

// truncateValues returns the first values, up to the limit most, or nil if there are none. It adds the others to omitted.
func truncateValues[T fmt.Stringer](values []T, most int, omitted *[]string) (first []T) {
	n := min(len(values), most)
	*omitted = append(*omitted, podnet.Texts(values[n:])...)
	return append(first, values[:n]...)
}

// StationsOf returns an attachment's stations for its entry in the annotation.
func (w *Writer) StationsOf(a state.Attachment) (stations []podnet.Station) {
	for _, s := range a.Stations {
		e := s.Entry()
		if !e.Expires.IsZero() {
			e.Expires = w.wallClock(e.Expires).UTC().Truncate(time.Second)
		}
		stations = append(stations, e)
	}
	return stations
}

// MigratedStations returns the stations of a guest that has migrated here, from the entry into which the controller has
// copied them. If there are more than limit, the oldest stay.
func MigratedStations(now time.Time, e podnet.Entry, limit int, toLeaseClock func(time.Time) time.Time) (stations []state.Station) {
	for _, s := range e.Stations[:min(len(e.Stations), limit)] {
		lease := dhcp.Lease{Addr: s.Addr, Gateway: s.Gateway, Server: s.Server, GuestIdentity: s.Identity}
		lease.HardwareAddr, _ = net.ParseMAC(s.MAC) // both were checked when the entry was read
		lease.ClientID, _ = hex.DecodeString(s.ClientID)
		if !s.Expires.IsZero() {
			lease.Expires = toLeaseClock(s.Expires)
		}
		admitted := s.Addr.IsValid() || e.Admission.Admits(s.MAC) // the source lists an address only for an admitted station
		s.Renewal.Identity = s.Identity
		port := withInheritedRenewal(watcher.Migrated(now, s.State, lease), standing.OfStation(now, s), s.Renewal)
		stations = append(stations, state.Station{MAC: s.MAC, Admitted: admitted, Term: s.Term, Port: port})
	}
	return stations
}
