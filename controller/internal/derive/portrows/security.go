// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// portSecurity returns the IP addresses for a port's port_security, as one string for each address family. If only IPv6
// addresses are listed, OVN lets the port send neither IPv4 nor ARP. The result is never empty, because a MAC address
// without IP addresses would allow everything.
func (pp *Ports) portSecurity(p *input.Pod, e input.Entry, addrs []netip.Addr, network string) []string {
	var parts []string
	if pp.networks.PortHasIPv4(e, network) {
		parts = append(parts, ipv4PortSecurity(p, e, addrs))
	}
	if pp.networks.PortHasIPv6(e, network) {
		parts = append(parts, ipv6PortSecurity(e.MAC, addrs))
	}
	if len(parts) == 0 { // the network's address families have changed since the ADD
		return []string{nbrows.NoAddress}
	}
	return parts
}

// ipv4PortSecurity returns the IPv4 part of port_security for a port with these addresses.
func ipv4PortSecurity(p *input.Pod, e input.Entry, addrs []netip.Addr) string {
	addrs = leadingIPv4(addrs)
	isVM := p.VM != ""
	probes := isVM && (e.Answer != nil || e.MayAdopt()) // other guests probe while their port is open
	return formatIPv4Security(portaddr.NICSecurity(isVM, e.DHCPStatus, e.Addrs, addrs), addrs, probes)
}

// formatIPv4Security returns the IPv4 addresses of an element of port_security. probes lets a pinned guest and its node
// probe by ARP whether an address is in use.
func formatIPv4Security(security portaddr.Security, addrs []netip.Addr, probes bool) string {
	switch {
	case security == portaddr.Open:
		return nbrows.AnyAddress
	case security == portaddr.DHCPOnly:
		return nbrows.NoAddress
	case probes:
		return nbrows.JoinAddrs(addrs) + " " + nbrows.NoAddress
	}
	return nbrows.JoinAddrs(addrs)
}

// stationPortSecurity returns the IP addresses of a station's element in port_security.
func stationPortSecurity(s arbiter.AdmittedStation) string {
	return formatIPv4Security(portaddr.StationSecurity(s.Entry.State, s.Addrs), s.Addrs, true)
}

// ipv6PortSecurity returns the IPv6 part of port_security. It always includes the link-local address that is derived
// from the MAC address, without which the pod couldn't send router solicitations. OVN allows this address implicitly if
// another IPv6 address is listed, but then drops the pod's neighbor advertisements for it.
func ipv6PortSecurity(mac string, addrs []netip.Addr) string {
	hw, err := net.ParseMAC(mac)
	if err != nil {
		return "" // can't happen, because input.ParsePod has checked the MAC address
	}
	return nbrows.JoinAddrs(append(slices.Clone(addrs[len(leadingIPv4(addrs)):]), podnet.LinkLocal(hw)))
}

// leadingIPv4 returns the IPv4 addresses in addrs, which must come before the IPv6 addresses.
func leadingIPv4(addrs []netip.Addr) []netip.Addr {
	n := slices.IndexFunc(addrs, netip.Addr.Is6)
	if n < 0 {
		return addrs
	}
	return addrs[:n]
}

// virtualIPSecurity returns the words of port_security that allow virtual IPs. Many addresses become prefixes, each of which
// costs OVN as much as one address.
func virtualIPSecurity(virtual []netip.Addr) []string {
	if len(virtual) <= podnet.MaxVirtualIPs {
		return podnet.Texts(virtual)
	}
	return podnet.Texts(addrspan.PrefixesOf(virtual))
}

// sharingGuestACLs returns the ACL, if any, that lets a guest send from shared IPv4 addresses while its port is open. It exists
// even while the port is pinned, because adding an ACL is expensive.
func (pp *Ports) sharingGuestACLs(port, network string, shared []netip.Addr) []nbdb.ACL {
	ipv4 := slices.DeleteFunc(slices.Clone(shared), netip.Addr.Is6)
	if len(ipv4) == 0 {
		return nil
	}
	return []nbdb.ACL{pp.networks.PolicyNetwork(network).SharingGuest(pp.networks.Topology(network).Switch, port, ipv4)}
}

// adoptedForClients returns those of a port's addresses that its guest has adopted as the gateway or as a DHCP server.
// The entries of its clients name them, so an open port needs sharingGuestACLs to send from them.
func adoptedForClients(e input.Entry, allowed []netip.Addr) (addrs []netip.Addr) {
	privileges := e.Static.Privileges()
	for _, granted := range e.AdoptedGrants() {
		isGateway := privileges.HasRole(podnet.RoleGateway) && !granted.Gateway.IsValid()
		hasClients := isGateway || privileges.HasRole(podnet.RoleDHCPServer)
		if a := granted.Addr.Addr(); hasClients && slices.Contains(allowed, a) {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// shareAddresses lets each MAC address of a port use the addresses that its workload has on the NAD. The column addresses
// doesn't change, so OVN's answers to ARP, the address sets and the arbitration between ports know only an address's owner.
func (pp *Ports) shareAddresses(rows *nbdb.Rows, port admittedPort) {
	ofSiblings := pp.addressesOfSiblings(port)
	if len(ofSiblings) == 0 && len(port.entry.Stations) == 0 {
		return
	}
	own := pp.arbiter.AllowedOnPort(port.pod, port.entry, port.network)
	shared := slices.Concat(own, ofSiblings).SharedWith(nil)
	security := rows.Ports[0].PortSecurity
	for i, element := range security {
		security[i] = withSharedAddresses(element, shared)
	}
	ipv4 := ofSiblings.SharedWith(own).IPv4().Addrs()
	if len(ipv4) == 0 {
		return
	}
	guards := pp.networks.PolicyNetwork(port.network)
	on, name := pp.networks.Topology(port.network).Switch, port.key.PortName()
	rows.ACLs = append(rows.ACLs, guards.SiblingARPGuard(on, name, ipv4))
	if port.entry.GuestSetsIPv4() {
		rows.ACLs = append(rows.ACLs, guards.GuestWithSiblings(on, name, ipv4))
	}
}

// addressesOfSiblings returns the addresses that the pod's other ports on the same NAD may use.
func (pp *Ports) addressesOfSiblings(port admittedPort) (list portaddr.List) {
	for _, e := range port.pod.SiblingsOf(port.entry.Key) {
		isRemote := pp.objects.LocationOf(port.pod) == input.InOtherZone // as the source of a port on standby can be
		if sibling, _, ok := pp.admitPort(e.Key); isRemote || ok && sibling.network == port.network {
			list = append(list, pp.arbiter.AllowedOnPort(port.pod, e, port.network)...)
		}
	}
	return list
}

// withSharedAddresses adds addresses to an element of port_security, but only in the families in which it is pinned. So it
// switches no family on, and a client without a lease can still use only DHCP.
func withSharedAddresses(element string, shared portaddr.List) string {
	words := strings.Fields(element)
	var pinned []netip.Addr
	var prefixes []netip.Prefix
	for _, word := range words {
		if a, err := netip.ParseAddr(word); err == nil && !a.IsUnspecified() {
			pinned = append(pinned, a)
		}
		if p, err := netip.ParsePrefix(word); err == nil && word != nbrows.AnyAddress {
			prefixes = append(prefixes, p)
		}
	}
	missing := shared.Where(func(a portaddr.Address) bool {
		hasFamily := slices.ContainsFunc(pinned, func(own netip.Addr) bool { return own.Is4() == a.Addr().Is4() })
		return hasFamily && !slices.Contains(pinned, a.Addr())
	})
	virtual := missing.Where(func(a portaddr.Address) bool { return a.IsShared() && !podnet.PrefixesCover(prefixes, a.Prefix) })
	return strings.Join(slices.Concat(words, podnet.Texts(missing.Own().Addrs()), virtualIPSecurity(virtual.Addrs())), " ")
}
