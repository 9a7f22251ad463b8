// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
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
