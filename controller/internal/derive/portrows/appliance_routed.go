// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// routedExtension returns what its routed prefixes add to a port. The subnets of the link are cut out of them, so port
// security itself keeps a router from using a neighbor's address. They are not in the column addresses, and so in no
// address set.
func (pp *Ports) routedExtension(port admittedPort) portExtension {
	e := port.entry
	var ipv4, ipv6 []netip.Prefix
	for _, p := range e.Static.Privileges().Forwardable(port.knownSubnets()...) {
		// A prefix of a family that the port doesn't have would switch that family on.
		switch {
		case p.Addr().Is4() && pp.networks.PortHasIPv4(e, port.network):
			ipv4 = append(ipv4, p)
		case p.Addr().Is6() && pp.networks.PortHasIPv6(e, port.network):
			ipv6 = append(ipv6, p)
		}
	}
	x := portExtension{sources: slices.Concat(ipv4, ipv6), problems: port.routedOnLinkProblems()}
	if len(ipv4) == 0 {
		return x
	}
	guards := pp.networks.PolicyNetwork(port.network)
	on, name := pp.networks.Topology(port.network).Switch, port.key.PortName()
	x.acls = append(x.acls, guards.RouterARPGuard(on, name, ipv4))
	if e.GuestSetsIPv4() {
		x.acls = append(x.acls, guards.ForwardingGuest(on, name, e.MAC, ipv4))
	}
	return x
}

// routedOnLinkProblems returns a problem if a routed prefix loses a subnet that only the controller knows to be on the link,
// such as that of the nodes. Nobody expects a default route to include these.
func (port admittedPort) routedOnLinkProblems() []problem.Problem {
	grant := port.entry.Static.Privileges()
	for _, subnet := range port.layout.Subnets() {
		isCut := func(routed netip.Prefix) bool { return routed.Bits() > 0 && routed.Overlaps(subnet) }
		if slices.ContainsFunc(grant.RoutedPrefixes, isCut) && !podnet.PrefixesCover(grant.OnLink, subnet) {
			message := fmt.Sprintf("network %q: the router can't forward from %s, because a node or the network's own router has an address in it", port.network, subnet)
			return []problem.Problem{problem.New(object.Pod(port.key.PodName()), podevent.StaticRangeMismatch, message)}
		}
	}
	return nil
}

// knownSubnets returns the addresses that the port's entry and the network's topology show to be on the link. They
// matter only where the administrator has left a subnet out of the grant.
func (port admittedPort) knownSubnets() []netip.Prefix {
	subnets := port.layout.Subnets()
	for _, p := range port.entry.Addrs {
		subnets = append(subnets, podnet.SubnetOf(p))
	}
	for _, a := range slices.Concat(port.addrs, port.entry.Gateways, port.entry.Static.VirtualIPs()) {
		subnets = append(subnets, netip.PrefixFrom(a, a.BitLen()))
	}
	return subnets
}
