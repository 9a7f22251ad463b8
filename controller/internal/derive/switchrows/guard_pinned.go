// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The open port of an ordinary guest passes only the addresses that are listed for it. No such list is possible for a guest
// that chooses its address, routes for others, or bridges stations that arrive with a lease. While a zone has such a guest,
// the network's guard lists what is forbidden instead: the pinned addresses of all zones.

// guardedNetworksListName returns the name of a member list that no database row uses. It lists the networks whose
// PinnedAddresses in this zone must have the addresses of a network's ports.
func guardedNetworksListName(network string) string { return "guarded against " + network }

// GuardedNetworks returns the members of that list.
func (g *Guards) GuardedNetworks(network string) []string {
	name := guardedNetworksListName(network)
	if !g.members.HasMembers(name) {
		return nil
	}
	return slices.Collect(g.members.MembersOf(name).All())
}

// needsPinnedAddresses reports whether a network's guard has to list the forbidden addresses.
func (g *Guards) needsPinnedAddresses(network string) bool {
	return slices.Contains(g.GuardedNetworks(network), network)
}

// guardedNetworkMemberships records which networks' pinned addresses a guest's port needs. A guest that chooses or
// forwards needs them even while it is pinned, because they would otherwise all be written each time that its port opens.
func (g *Guards) guardedNetworkMemberships(k rowgroup.Key, e input.Entry, network string) (out []nbrows.Membership) {
	var against []string
	switch {
	case g.learner.LetsGuestsChoose(network):
		against = append([]string{network}, g.networks.Neighbors.Get(network)...)
	case g.learner.LearnsAddressOf(k) || e.MaxStations() > 0 || g.mayRoute(k, e) || hasUnknownDHCPSource(e):
		against = []string{network}
	}
	for _, other := range against {
		out = append(out, nbrows.Membership{Group: rowgroup.Network(network), Row: guardedNetworksListName(other), Element: network})
	}
	return out
}

// hasUnknownDHCPSource reports whether a guest's port is open, and its node doesn't say from which address the guest may
// renew a lease. Node daemons up to v0.4.0 never say that.
func hasUnknownDHCPSource(e input.Entry) bool {
	isOpen := e.State == podnet.StateOpen || e.State == podnet.StateLost
	return isOpen && e.LeasesIPv4() && !e.Source.IsValid()
}

// mayRoute reports whether a guest's port may have routed prefixes. The row of a port that is kept unchanged can have
// some that its entry doesn't show.
func (g *Guards) mayRoute(k rowgroup.Key, e input.Entry) bool {
	if len(e.Static.Privileges().RoutedPrefixes) > 0 {
		return true
	}
	return g.podPorts.DesiredPort(k).Keep && g.rows.Get(k).GrantedSources != ""
}

// ReservedAddressMembers returns what a port adds to the address set PinnedAddresses, which a guest without a confirmed
// address may not send from. The set holds the addresses of all ports except those of such guests, in all zones, as
// well as virtual IPs and the addresses of gateways and DHCP servers. known is false if the port's annotation entry,
// network or node is unknown. If its row is kept unchanged for that reason, the addresses are taken from the row.
//
// The address of a guest of ovnkube-node is never confirmed. Where guests may choose their addresses, the set holds it all
// the same, and an ACL of the guest's own port allows it.
func (g *Guards) ReservedAddressMembers(k rowgroup.Key, p *input.Pod, e input.Entry, network string, known bool) []nbrows.Membership {
	guarded := g.GuardedNetworks(network)
	if len(guarded) == 0 {
		return nil
	}
	var taken, ofOVNKubeGuest []netip.Addr
	if known {
		for _, a := range g.arbiter.AllowedOnPort(p, e, network) {
			if e.IsOVNKubeGuest() {
				ofOVNKubeGuest = append(ofOVNKubeGuest, a.Addr())
			} else if a.IsOwn() && !e.ClientWithMAC(a.MAC).HasUnconfirmedGuestAddress() {
				taken = append(taken, a.Addr())
			}
		}
		taken = append(taken, e.Static.VirtualIPs()...)
		taken = append(taken, e.Gateways...)
		taken = append(taken, e.Server)
		taken = append(taken, g.networks.LayoutOfPort(k).GatewayAndServer()...)
	} else if h := g.rows.Get(k); g.podPorts.DesiredPort(k).Keep {
		taken = nbrows.ParseIPv4List(h.Virtual)
		for _, client := range h.Clients() {
			if !client.Open {
				taken = append(taken, client.OwnIPv4()...)
			}
		}
	}
	var out []nbrows.Membership
	for _, on := range guarded {
		pinned := g.networks.PolicyNetwork(on).PinnedAddresses().Name
		forbidden := taken
		if len(ofOVNKubeGuest) > 0 && g.learner.LetsGuestsChoose(on) {
			forbidden = slices.Concat(taken, ofOVNKubeGuest)
		}
		for _, a := range forbidden {
			if a.Is4() {
				out = append(out, nbrows.Membership{Group: rowgroup.Network(on), Row: pinned, Element: a.String()})
			}
		}
	}
	return out
}
