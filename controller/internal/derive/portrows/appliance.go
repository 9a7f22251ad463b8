// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A router, a firewall or a hypervisor asks for privileges together with its static addresses, and keeps them in the same
// way (see arbiter/static.go). Each privilege is a portExtension. The port of the attachment's own MAC address is derived
// without regard to them, so a port without privileges has the same rows on every network.

// portExtension is what one privilege adds to a port.
//
// Extensions have a cost in OVN. ovn-northd recomputes all flows when a router with IPv4 prefixes starts or ends, and when a
// port with a virtual MAC address changes. The policies of the latter can also log frames that other pods of its node send
// to outside hosts.
type portExtension struct {
	// sources are further addresses of the attachment's own MAC address in port_security.
	sources []netip.Prefix
	// addresses and security are further elements of the columns addresses and port_security.
	addresses, security []string
	externalIDs         map[string]string
	// acls exist even while the port is disabled, so that the switchover of a migration changes no ACL.
	acls []nbdb.ACL
	// shared are addresses that policies match like the port's virtual IPs.
	shared   []netip.Addr
	problems []problem.Problem
	edit     derived.EntryEdit
}

// extensionsOf returns what a port's privileges add to it.
func (pp *Ports) extensionsOf(port admittedPort) []portExtension {
	if port.entry.Static.Privileges().IsEmpty() {
		return nil
	}
	routed := pp.routedExtension(port)
	return []portExtension{
		routed,
		pp.virtualMACExtension(port, port.virtual, routed.sources),
		pp.stationsExtension(port),
		pp.rolesExtension(port, routed.sources),
	}
}

// addTo adds the extension to the outcome of a port with the MAC address mac. A disabled port keeps its columns.
func (x portExtension) addTo(out *derived.Outcome, mac string) {
	out.Rows.ACLs = append(out.Rows.ACLs, x.acls...)
	out.Problems = append(out.Problems, x.problems...)
	out.Edit = out.Edit.Then(x.edit)
	row := &out.Rows.Ports[0]
	if row.Enabled != nil && !*row.Enabled {
		return
	}
	own := slices.IndexFunc(row.PortSecurity, nbrows.IsElementOf(mac))
	row.PortSecurity[own] = strings.Join(append([]string{row.PortSecurity[own]}, podnet.Texts(x.sources)...), " ")
	maps.Copy(row.ExternalIDs, x.externalIDs)
	if len(x.addresses)+len(x.security) == 0 {
		return
	}
	row.ExternalIDs[nbrows.OwnMACKey] = mac
	row.Addresses = slices.Sorted(slices.Values(slices.Concat(row.Addresses, x.addresses)))
	row.PortSecurity = slices.Sorted(slices.Values(slices.Concat(row.PortSecurity, x.security)))
}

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

// No row says which member of a virtual IP has the virtual MAC address now, so a failover needs no daemon. The address is
// in no port's column addresses. OVN therefore sends a frame for it to all ports with nbrows.UnknownAddress: the members, and the
// localnet port. Port security lets only the members' own and virtual MAC addresses through to them.

// vrrpElement begins an element of port_security that lets ARP and neighbor discovery name a virtual MAC address in a
// frame from the port's own (RFC 9568, 8.1.2). OVN without ovnversion.VirtualARP logs such an element and skips it.
const vrrpElement = "VRRPv3"

// virtualMACExtension returns what its virtual MAC addresses add to a port that may use the virtual IPs and forward the
// routed prefixes. The port's own addresses are allowed too, since VRRP advertises from them. nbrows.AnyAddress never is,
// because the ACLs for open ports know only the port's own MAC address.
func (pp *Ports) virtualMACExtension(port admittedPort, virtual []netip.Addr, routed []netip.Prefix) portExtension {
	e := port.entry
	macs, problems := port.usableVirtualMACs()
	if len(macs) == 0 || len(virtual) == 0 {
		return portExtension{problems: problems}
	}
	// element returns the words of an element, followed by what a port may send from with these virtual MAC addresses.
	element := func(words, macs []string) string {
		var linkLocal []netip.Addr
		if pp.networks.PortHasIPv6(e, port.network) {
			linkLocal = linkLocalAddresses(append([]string{e.MAC}, macs...))
		}
		return strings.Join(slices.Concat(words, macs, podnet.Texts(port.addrs), virtualIPSecurity(virtual), podnet.Texts(linkLocal), podnet.Texts(routed)), " ")
	}
	x := portExtension{addresses: []string{nbrows.UnknownAddress}, security: []string{element([]string{vrrpElement, e.MAC}, macs)}, problems: problems}
	for _, mac := range macs {
		x.security = append(x.security, element(nil, []string{mac}))
	}
	return x
}

// usableVirtualMACs returns the granted virtual MAC addresses that no node has begun to use, and a problem for each other.
func (port admittedPort) usableVirtualMACs() (macs []string, problems []problem.Problem) {
	for _, mac := range port.entry.Static.Privileges().VirtualMACs {
		if err := port.layout.CheckMAC(mac); err != nil {
			message := fmt.Sprintf("OVN doesn't let this pod use virtual MAC address %s on network %q: %v", mac, port.network, err)
			problems = append(problems, problem.New(object.Pod(port.key.PodName()), podevent.AddressRefused, message))
			continue
		}
		macs = append(macs, mac)
	}
	return macs, problems
}

// linkLocalAddresses returns the IPv6 link-local addresses that are derived from valid MAC addresses.
func linkLocalAddresses(macs []string) (addrs []netip.Addr) {
	for _, text := range macs {
		mac, _ := net.ParseMAC(text) // input.ParsePod has checked it
		addrs = append(addrs, podnet.LinkLocal(mac))
	}
	return addrs
}

// stationsExtension returns what the further stations behind its NIC add to a port. A station is in the column addresses
// without its IP address. So OVN answers neither DHCP nor ARP for it, and the old port of a migrated VM doesn't answer the
// station's own probes.
func (pp *Ports) stationsExtension(port admittedPort) (x portExtension) {
	p, e := port.pod, port.entry
	if e.MaxStations() == 0 {
		return x
	}
	// A disabled port's row doesn't hold the MAC address of a new station against other ports.
	disabled := pp.migrations.StateOf(port.key, p, e).Disabled
	admitted, rejected := pp.arbiter.AdmitStations(p, e, port.network, !disabled)
	answer := podnet.Admission{Rejected: rejected}
	var listed []string
	for _, s := range admitted {
		x.addresses = append(x.addresses, s.Entry.MAC)
		x.security = append(x.security, s.Entry.MAC+" "+stationPortSecurity(s))
		listed = append(listed, nbrows.FormatStation(s.Entry.MAC, s.Addrs, s.Entry.ClientID))
		answer.Admitted = append(answer.Admitted, s.Entry.MAC)
		if len(s.Addrs) < len(s.Entry.Addrs) {
			answer.Conflicting = append(answer.Conflicting, s.Entry.MAC)
		}
		if !disabled { // the ADD of a migration's target must not fail because of a station
			x.problems = append(x.problems, s.Problems...)
		}
	}
	x.shared = arbiter.AddressesOf(admitted)
	if len(listed) > 0 {
		x.externalIDs = map[string]string{nbrows.StationsKey: strings.Join(listed, " ")}
	}
	if !answer.Equal(e.Admission) {
		x.edit = func(entry *podnet.Entry) { entry.Admission = &answer }
	}
	if e.Answer != nil {
		x.acls = []nbdb.ACL{pp.furtherClientsACL(port)}
	}
	return x
}

// furtherClientsACL returns the ACL that lets further MAC addresses reach the DHCP server from a port that OVN answers.
func (pp *Ports) furtherClientsACL(port admittedPort) nbdb.ACL {
	on := pp.networks.Topology(port.network)
	return pp.networks.PolicyNetwork(port.network).StationsOfAnsweredPort(on.Switch, on.SitePort, port.key.PortName(), port.entry.MAC)
}
