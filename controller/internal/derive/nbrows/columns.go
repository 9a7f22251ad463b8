// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// UnknownAddress in the column addresses makes a port get the frames for MAC addresses that no port lists.
const UnknownAddress = "unknown"

// PlaceholderMAC fills the addresses column of a disabled port. No pod can have this MAC address.
const PlaceholderMAC = "00:00:00:00:00:00"

// Addresses in port_security (ovn-nb(5), Logical_Switch_Port) for ports that are not limited to their own addresses.
// Unless port_security also lists an IPv6 address, it stops neighbor discovery and router advertisements, which no ACL
// can stop.
const (
	// NoAddress lets DHCP requests and ARP probes pass (RFC 5227).
	NoAddress = "0.0.0.0"
	// AnyAddress lets all IPv4 pass in both directions, because a DHCP server may send its reply to the address that it
	// offers. ACLs limit what such a port may send.
	AnyAddress = "0.0.0.0/0"
)

// IsElementOf returns a function that reports whether an element of addresses or port_security is that of a MAC address.
func IsElementOf(mac string) func(string) bool {
	return func(element string) bool { return strings.HasPrefix(element, mac) }
}

// OwnElements returns the elements of a port's column addresses or port_security that are not those of further MAC addresses.
func OwnElements(p nbdb.Port, column []string) []string {
	mac := p.ExternalIDs[OwnMACKey]
	if mac == "" {
		return column
	}
	i := slices.IndexFunc(column, IsElementOf(mac))
	if i < 0 {
		return column // another program has changed the row, so it may have any address
	}
	return column[i : i+1]
}

// allowsAnyIPv4 reports whether port_security allows a port all IPv4 addresses.
func allowsAnyIPv4(security []string) bool {
	return !slices.ContainsFunc(security, func(s string) bool {
		fields := strings.Fields(s) // the MAC address is first
		return len(fields) > 1 && fields[1] != AnyAddress
	})
}

// JoinAddrs returns addresses as a column lists them, separated by spaces.
func JoinAddrs(addrs []netip.Addr) string { return strings.Join(podnet.Texts(addrs), " ") }
