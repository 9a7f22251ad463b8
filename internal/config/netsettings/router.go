// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netsettings

import (
	"fmt"
	"net/netip"
)

// RouterAddresses holds the addresses that a layer2 network's router needs on a VLAN, and that no other router there may
// use.
type RouterAddresses struct {
	Network string
	// Address is the router's own address on the VLAN, from which its MAC address is derived. The site routes Subnet to
	// it.
	Address netip.Addr
	Subnet  netip.Prefix
}

// RouterAddressesOf returns the addresses that the router of a network with these settings needs on its VLAN. ok is false if
// the network has no router.
func RouterAddressesOf(s Settings, network string) (c RouterAddresses, ok bool) {
	uplink, _ := netip.ParsePrefix(s.Address)
	subnet, _ := netip.ParsePrefix(s.Subnet)
	return RouterAddresses{network, uplink.Addr(), subnet}, uplink.Addr().Is4() && subnet.IsValid()
}

// Overlap returns the NAD field and the value in which the addresses of this router conflict with those of another
// network's router, or "" if they don't conflict.
func (c RouterAddresses) Overlap(other RouterAddresses, nextHop string) string {
	switch {
	case c.Network == other.Network:
		return ""
	case c.Address == other.Address, other.Subnet.Contains(c.Address):
		return fmt.Sprintf("ipam.relay.address: %s", c.Address)
	case c.Subnet == other.Subnet:
		return fmt.Sprintf("subnets: %s behind %s", c.Subnet, nextHop)
	case c.Subnet.Overlaps(other.Subnet), c.Subnet.Contains(other.Address):
		return fmt.Sprintf("subnets: all or part of %s", c.Subnet)
	}
	return ""
}
