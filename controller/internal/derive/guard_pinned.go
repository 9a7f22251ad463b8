// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The open port of an ordinary guest passes only the addresses that are listed for it. No such list is possible for a guest
// that chooses its address, routes for others, or bridges stations that arrive with a lease. While a zone has such a guest,
// the network's guard lists what is forbidden instead: the pinned addresses of all zones.

// guardedNetworksListName returns the name of a member list that no database row uses. It lists the networks whose
// PinnedAddresses in this zone must have the addresses of a network's ports.
func guardedNetworksListName(network string) string { return "guarded against " + network }

// guardedNetworks returns the members of that list.
func (g *spoofingGuards) guardedNetworks(network string) []string {
	name := guardedNetworksListName(network)
	if !g.members.hasMembers(name) {
		return nil
	}
	return slices.Collect(g.members.membersOf(name).All())
}

// needsPinnedAddresses reports whether a network's guard has to list the forbidden addresses.
func (g *spoofingGuards) needsPinnedAddresses(network string) bool {
	return slices.Contains(g.guardedNetworks(network), network)
}

// guardedNetworkMemberships records which networks' pinned addresses a guest's port needs. A guest that chooses or
// forwards needs them even while it is pinned, because they would otherwise all be written each time that its port opens.
func (g *spoofingGuards) guardedNetworkMemberships(k rowgroup.Key, e annotationEntry, network string) (out []membership) {
	var against []string
	switch {
	case g.learner.letsGuestsChoose(network):
		against = append([]string{network}, g.networks.neighbors.Get(network)...)
	case g.learner.learnsAddressOf(k) || e.maxStations() > 0 || g.mayRoute(k, e) || e.hasUnknownDHCPSource():
		against = []string{network}
	}
	for _, other := range against {
		out = append(out, membership{rowgroup.Network(network), guardedNetworksListName(other), network})
	}
	return out
}

// hasUnknownDHCPSource reports whether a guest's port is open, and its node doesn't say from which address the guest may
// renew a lease. Node daemons up to v0.4.0 never say that.
func (e annotationEntry) hasUnknownDHCPSource() bool {
	isOpen := e.State == podnet.StateOpen || e.State == podnet.StateLost
	return isOpen && e.leasesIPv4() && !e.Source.IsValid()
}

// mayRoute reports whether a guest's port may have routed prefixes. The row of a port that is kept unchanged can have
// some that its entry doesn't show.
func (g *spoofingGuards) mayRoute(k rowgroup.Key, e annotationEntry) bool {
	if len(e.static.Privileges().RoutedPrefixes) > 0 {
		return true
	}
	return g.podPorts.desiredPort(k).Keep && g.rows.Get(k).grantedSources != ""
}

// reservedAddressMembers returns what a port adds to the address set PinnedAddresses, which a guest without a confirmed
// address may not send from. The set holds the addresses of all ports except those of such guests, in all zones, as
// well as virtual IPs and the addresses of gateways and DHCP servers. known is false if the port's annotation entry,
// network or node is unknown. If its row is kept unchanged for that reason, the addresses are taken from the row.
func (g *spoofingGuards) reservedAddressMembers(k rowgroup.Key, p *pod, e annotationEntry, network string, known bool) []membership {
	guarded := g.guardedNetworks(network)
	if len(guarded) == 0 {
		return nil
	}
	var taken []netip.Addr
	if known {
		for _, a := range g.arbiter.allowedOnPort(p, e, network) {
			if a.IsOwn() && !e.clientWithMAC(a.MAC).hasUnconfirmedGuestAddress() {
				taken = append(taken, a.Addr())
			}
		}
		taken = append(taken, e.static.VirtualIPs()...)
		taken = append(taken, e.gateways...)
		taken = append(taken, e.Server)
		taken = append(taken, g.networks.layoutOfPort(k).gatewayAndServer()...)
	} else if h := g.rows.Get(k); g.podPorts.desiredPort(k).Keep {
		taken = parseIPv4List(h.virtual)
		for _, client := range h.clients() {
			if !client.open {
				taken = append(taken, client.ownIPv4()...)
			}
		}
	}
	var out []membership
	for _, on := range guarded {
		pinned := g.networks.policyNetwork(on).PinnedAddresses().Name
		for _, a := range taken {
			if a.Is4() {
				out = append(out, membership{rowgroup.Network(on), pinned, a.String()})
			}
		}
	}
	return out
}
