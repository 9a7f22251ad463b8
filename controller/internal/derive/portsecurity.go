// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Addresses in port_security (ovn-nb(5), Logical_Switch_Port) for ports that are not limited to
// their own. If no IPv6 address is beside them, port security also stops neighbour discovery and
// router advertisements, which pass all ACLs.
const (
	// noAddress lets DHCP requests and ARP probes pass (RFC 5227).
	noAddress = "0.0.0.0"
	// anyAddress lets all IPv4 pass in both directions, since a DHCP server may send its answer to
	// the address that it offers. A guard limits what such a port may send.
	anyAddress = "0.0.0.0/0"
)

// security returns the parts of port_security, one for each of a port's address families. If it lists IPv6 addresses
// alone, OVN lets the port send neither IPv4 nor ARP. There is always a part, since a bare MAC address allows everything.
func (nets *networks) security(p *pod, e entry, addrs []netip.Addr, network string) []string {
	var parts []string
	if nets.hasIPv4(e, network) {
		parts = append(parts, securityOf(p, e, addrs))
	}
	if nets.hasIPv6(e, network) {
		parts = append(parts, securityOfIPv6(e.mac, addrs))
	}
	if len(parts) == 0 { // the network has changed its family since the ADD
		return []string{noAddress}
	}
	return parts
}

// securityOf returns the IPv4 part of port_security for a port with these addresses. It doesn't
// limit the port to an unconfirmed address, which may not be the guest's.
func securityOf(p *pod, e entry, addrs []netip.Addr) string {
	addrs = leased(addrs)
	switch {
	case p.asks(e) && (p.open(e) || len(addrs) == 0), p.vm == "" && e.awaitsUnicastOffer() && len(addrs) == 0:
		return anyAddress
	case len(addrs) == 0:
		return noAddress
	case p.vm != "" && e.Answer != nil:
		// noAddress lets the guest probe whether its address is in use: the port is never opened for that.
		return joined(addrs) + " " + noAddress
	}
	return joined(addrs)
}

// awaitsUnicastOffer reports whether the CNI dhcp plugin, which doesn't ask for broadcast replies, is getting a plain
// pod's lease. Our node daemon says so by the state. ovnkube-node writes no DHCP status: its entry has no address from
// the start of each ADD, also that of a new sandbox, until the lease is there.
func (e entry) awaitsUnicastOffer() bool {
	noStatus := e.DHCPStatus == podnet.DHCPStatus{Former: e.Former} // the controller writes Former
	return e.State == podnet.StateOpen || noStatus && len(e.addrs) == 0
}

// securityOfIPv6 returns the IPv6 part. It always has the link-local address that follows from the
// MAC address: without it, the pod couldn't ask routers for a prefix. OVN allows this address by
// itself if there is another one, but then drops the pod's neighbour advertisements for it.
func securityOfIPv6(mac string, addrs []netip.Addr) string {
	hw, err := net.ParseMAC(mac)
	if err != nil {
		return "" // never: the MAC address of an entry is valid
	}
	return joined(append(slices.Clone(addrs[len(leased(addrs)):]), podnet.LinkLocal(hw)))
}

// leased returns the IPv4 addresses of addrs, where they come first.
func leased(addrs []netip.Addr) []netip.Addr {
	n := slices.IndexFunc(addrs, netip.Addr.Is6)
	if n < 0 {
		return addrs
	}
	return addrs[:n]
}

// isOpen reports whether port_security allows a port all IPv4 addresses.
func isOpen(security []string) bool {
	return !slices.ContainsFunc(security, func(s string) bool {
		fields := strings.Fields(s) // the MAC address is first
		return len(fields) > 1 && fields[1] != anyAddress
	})
}

func joined(addrs []netip.Addr) string { return strings.Join(podnet.Texts(addrs), " ") }
