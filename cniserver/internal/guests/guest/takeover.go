// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
)

// askHolder asks the network for the address of a podnet.Takeover. A backup whose node has lost its uplink hears no holder either,
// and must not take the address from a working one. So the gateway has to answer.
func (g *Tracker) askHolder(ctx context.Context, a state.Attachment, addr netip.Addr) probe.Presence {
	return g.prober.AskNetwork(ctx, probe.NetworkQuestion{NIC: a, Addr: addr, HasHolder: true, Gateway: g.gatewayFor(a, addr)})
}

// gatewayFor returns a gateway whose answer shows that a question for addr reaches the physical network, or the zero Addr.
func (g *Tracker) gatewayFor(a state.Attachment, addr netip.Addr) netip.Addr {
	if a.Segment().IsRouted() {
		return netip.Addr{}
	}
	lease, _ := g.leases.Get(a)
	unfit := []netip.Addr{addr, lease.Addr.Addr()} // the guest itself may be the gateway
	var gateways []netip.Addr
	if a.HasIPv4() {
		gateways = append([]netip.Addr{lease.Gateway}, a.AdoptionGateways()...)
	}
	inRange, _ := a.Adoption.RangeOf(addr)
	for _, gateway := range append(gateways, inRange.Gateway) {
		if gateway.IsValid() && !slices.Contains(unfit, gateway) && !a.IsGranted(gateway) {
			return gateway
		}
	}
	return netip.Addr{}
}

// reachesNetwork reports whether a host has shown that the node is not cut off, after askHolder has found the holder of addr silent.
// Without a gateway outside the node, a DHCP server on the link can do that.
func (g *Tracker) reachesNetwork(ctx context.Context, a state.Attachment, addr netip.Addr) bool {
	if gateway := g.gatewayFor(a, addr); gateway.IsValid() && !g.isOnThisNode(a.Segment(), gateway) {
		return true
	}
	server := g.serverOnLink(a)
	return !g.isOnThisNode(a.Segment(), server) && g.resolveNeighbor(ctx, a, server) != nil
}

// isOnThisNode reports whether a workload of this node may answer for an address, which it would do even without an uplink.
func (g *Tracker) isOnThisNode(on state.Segment, addr netip.Addr) bool {
	for _, a := range g.attachments.All() {
		if a.State == state.Live && a.Segment() == on && a.CurrentAddresses(g.leases.Get).Has(addr, portaddr.Address.IsUsed) {
			return true
		}
	}
	return false
}

// askStationHolder is askHolder for a station. Without a gateway the DHCP server must answer, which the station needs anyway.
func (g *Tracker) askStationHolder(ctx context.Context, a state.Attachment, check stations.HolderCheck) probe.Presence {
	addr := check.Offer.Addr
	if mac, err := net.ParseMAC(check.MAC); err == nil && check.IsRepeated {
		if isThere, _ := g.prober.StillAnswers(ctx, a, probe.Neighbor{Addr: addr, MAC: mac}); isThere { // askHolder reports errors
			return probe.Presence{Answer: probe.Yes, Host: mac}
		}
	}
	found := g.askHolder(ctx, a, addr)
	if found.Answer != probe.No || g.gatewayFor(a, addr).IsValid() {
		return found
	}
	if server := g.serverOnLink(a); server.IsValid() && g.resolveNeighbor(ctx, a, server) == nil {
		err := fmt.Errorf("the DHCP server %s doesn't answer, so the node may be cut off from the network", server)
		return probe.Presence{Answer: probe.Unknown, Err: err}
	}
	return found
}

// serverOnLink returns the DHCP server of a guest's lease if ARP can reach it, and otherwise the zero Addr.
func (g *Tracker) serverOnLink(a state.Attachment) netip.Addr {
	lease, _ := g.leases.Get(a)
	if a.Segment().IsRouted() || !lease.Addr.Contains(lease.Server) {
		return netip.Addr{}
	}
	return lease.Server
}

// resolveNeighbor returns the MAC address of an IPv4 host on a guest's network, or nil if it is silent or can't be asked.
func (g *Tracker) resolveNeighbor(ctx context.Context, a state.Attachment, addr netip.Addr) net.HardwareAddr {
	if !addr.Is4() {
		return nil
	}
	found := g.prober.AskNetwork(ctx, probe.NetworkQuestion{NIC: a, Addr: addr, HasHolder: true})
	if found.Answer == probe.Unknown {
		g.log.Debug("can't ask for a guest's neighbor", "key", a.Key(), "address", addr, "err", found.Err)
	}
	return found.Host
}
