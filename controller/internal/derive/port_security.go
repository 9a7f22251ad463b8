// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Addresses in port_security (ovn-nb(5), Logical_Switch_Port) for ports that are not limited to their own addresses.
// Unless port_security also lists an IPv6 address, it stops neighbor discovery and router advertisements, which no ACL
// can stop.
const (
	// noAddress lets DHCP requests and ARP probes pass (RFC 5227).
	noAddress = "0.0.0.0"
	// anyAddress lets all IPv4 pass in both directions, because a DHCP server may send its reply to the address that it
	// offers. ACLs limit what such a port may send.
	anyAddress = "0.0.0.0/0"
)

// portSecurity returns the IP addresses for a port's port_security, as one string for each address family. If only IPv6
// addresses are listed, OVN lets the port send neither IPv4 nor ARP. The result is never empty, because a MAC address
// without IP addresses would allow everything.
func (pp *podPorts) portSecurity(p *pod, e annotationEntry, addrs []netip.Addr, network string) []string {
	var parts []string
	if pp.networks.portHasIPv4(e, network) {
		parts = append(parts, ipv4PortSecurity(p, e, addrs))
	}
	if pp.networks.portHasIPv6(e, network) {
		parts = append(parts, ipv6PortSecurity(e.mac, addrs))
	}
	if len(parts) == 0 { // the network's address families have changed since the ADD
		return []string{noAddress}
	}
	return parts
}

// ipv4PortSecurity returns the IPv4 part of port_security for a port with these addresses.
func ipv4PortSecurity(p *pod, e annotationEntry, addrs []netip.Addr) string {
	addrs = leadingIPv4(addrs)
	isVM := p.vm != ""
	probes := isVM && (e.Answer != nil || e.mayAdopt()) // other guests probe while their port is open
	return formatIPv4Security(portaddr.NICSecurity(isVM, e.DHCPStatus, e.addrs, addrs), addrs, probes)
}

// formatIPv4Security returns the IPv4 addresses of an element of port_security. probes lets a pinned guest and its node
// probe by ARP whether an address is in use.
func formatIPv4Security(security portaddr.Security, addrs []netip.Addr, probes bool) string {
	switch {
	case security == portaddr.Open:
		return anyAddress
	case security == portaddr.DHCPOnly:
		return noAddress
	case probes:
		return joinAddrs(addrs) + " " + noAddress
	}
	return joinAddrs(addrs)
}

// stationPortSecurity returns the IP addresses of a station's element in port_security.
func stationPortSecurity(s admittedStation) string {
	return formatIPv4Security(portaddr.StationSecurity(s.entry.State, s.addrs), s.addrs, true)
}

// ipv6PortSecurity returns the IPv6 part of port_security. It always includes the link-local address that is derived
// from the MAC address, without which the pod couldn't send router solicitations. OVN allows this address implicitly if
// another IPv6 address is listed, but then drops the pod's neighbor advertisements for it.
func ipv6PortSecurity(mac string, addrs []netip.Addr) string {
	hw, err := net.ParseMAC(mac)
	if err != nil {
		return "" // can't happen, because parseEntry has checked the MAC address
	}
	return joinAddrs(append(slices.Clone(addrs[len(leadingIPv4(addrs)):]), podnet.LinkLocal(hw)))
}

// leadingIPv4 returns the IPv4 addresses in addrs, which must come before the IPv6 addresses.
func leadingIPv4(addrs []netip.Addr) []netip.Addr {
	n := slices.IndexFunc(addrs, netip.Addr.Is6)
	if n < 0 {
		return addrs
	}
	return addrs[:n]
}

// allowsAnyIPv4 reports whether port_security allows a port all IPv4 addresses.
func allowsAnyIPv4(security []string) bool {
	return !slices.ContainsFunc(security, func(s string) bool {
		fields := strings.Fields(s) // the MAC address is first
		return len(fields) > 1 && fields[1] != anyAddress
	})
}

func joinAddrs(addrs []netip.Addr) string { return strings.Join(podnet.Texts(addrs), " ") }
