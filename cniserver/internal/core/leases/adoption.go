// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file starts virtual machines whose guests may have static addresses, on a network that also has a DHCP server.

// briefServerWait is how long an ADD waits for DHCP servers if the guest may not need them. A slower server only costs a
// guest that does use DHCP the address in its first CNI result.
const briefServerWait = 2 * time.Second

// mayBeStatic reports whether a guest may do without a lease, and is not known to use DHCP.
func mayBeStatic(a *state.Add) bool { return !a.Former.IsValid() && mayDoWithoutLease(a) }

// mayDoWithoutLease reports whether a guest may adopt an IPv4 address or has done so, and no lease is demanded for it.
func mayDoWithoutLease(a *state.Add) bool {
	if a.RequiredAddr.IsValid() {
		return false
	}
	return state.HasAdoptedIPv4(a.Adoption) || len(a.OpenIPv4Ranges()) > 0 && a.Conf.Learn != podnet.LearnOff
}

// startPossiblyStatic asks no server for a guest with an adopted address. For another guest it waits only briefly.
func (m *Manager) startPossiblyStatic(ctx context.Context, a *state.Add, source guestSource) error {
	none := dhcp.Lease{HardwareAddr: a.HWAddr}
	if state.HasAdoptedIPv4(a.Adoption) {
		a.LeaveDHCPToGuest()
		return m.startWithoutServer(ctx, a, guestDHCPSource{baseSource{m}}, none)
	}
	wait := briefServerWait
	if a.DHCPPath().Way == state.WayHandoff {
		wait = serverTimeout(ctx) // the hand-off alone can take longer
	}
	limited, cancel := framebudget.WithTimeout(ctx, wait)
	defer cancel()
	err := source.askServer(limited, a)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return err
	}
	return m.startWithoutServer(ctx, a, source, none)
}

// leaseInPlaceOfOffer returns an earlier lease or offer that names the gateway and the servers, for a VM that has no lease
// and may not need one. The first check of its MAC address precedes the controller's answer, so only the node's other
// attachments can show that the network has adoption.
func (s *MACChecker) leaseInPlaceOfOffer(a *state.Add) (lease dhcp.Lease, ok bool) {
	on := a.Segment()
	if !a.IsVM() || !a.LeasesIPv4() || a.Lease.Addr.IsValid() || len(s.leases.adoptionGatewaysOn(on)) == 0 {
		return lease, false
	}
	for _, lease := range s.leases.OnSegment(on) {
		if lease.Server.IsValid() {
			return lease, true
		}
	}
	served, _ := s.served.Load(on)
	lease, ok = served.(dhcp.Lease)
	return lease, ok
}

// gatewaysAsLease returns a lease that only names the gateways of an attachment's ranges, for a search of the hosts on
// its network. It is the zero Lease if there are none.
func gatewaysAsLease(a state.Attachment) (lease dhcp.Lease) {
	gateways := a.AdoptionGateways()
	if len(gateways) == 0 {
		return lease
	}
	lease.Addr = netip.PrefixFrom(gateways[0], 0) // every gateway is on the link
	lease.Gateway = gateways[0]
	for _, gateway := range gateways[1:] {
		lease.Routes = append(lease.Routes, dhcp.Route{Gateway: gateway})
	}
	return lease
}

// adoptionGatewaysOn returns gatewaysAsLease for this node's attachments on a segment.
func (m *Manager) adoptionGatewaysOn(on state.Segment) (leases []dhcp.Lease) {
	for _, a := range m.attachments.All() {
		if a.Adoption != nil && a.Segment() == on {
			leases = append(leases, gatewaysAsLease(a))
		}
	}
	return leases
}
