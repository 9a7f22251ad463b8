// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// rolesExtension returns what its roles add to a port that may forward the routed prefixes. OVN can't look into the
// messages for servers and relay agents, so only the node's rules restrict these.
func (pp *Ports) rolesExtension(port admittedPort, routed []netip.Prefix) (x portExtension) {
	granted := port.entry.Static.Privileges()
	guards := pp.networks.PolicyNetwork(port.network)
	on, name := pp.networks.Topology(port.network).Switch, port.key.PortName()
	if granted.HasRole(podnet.RoleDHCPServer) {
		x.acls = guards.DHCPServerPort(on, name, port.ipv4Sources(routed))
	}
	if granted.HasRole(podnet.RoleDHCPServer) || granted.HasRole(podnet.RoleDHCPRelay) {
		x.acls = append(x.acls, guards.UntrackedDHCPAgent(on, name)...)
	}
	if granted.HasRole(podnet.RoleIPv6Router) && guards.IPv6 {
		x.acls = append(x.acls, guards.IPv6RouterPort(on, name), guards.AdvertisingPort(on, name))
	}
	return x
}

// ipv4Sources returns the IPv4 part of a port's addresses, virtual IPs and routed prefixes.
func (port admittedPort) ipv4Sources(routed []netip.Prefix) []netip.Prefix {
	sources := slices.Concat(routed, addrspan.PrefixesOf(slices.Concat(port.addrs, port.virtual)))
	return slices.DeleteFunc(sources, func(p netip.Prefix) bool { return p.Addr().Is6() })
}
