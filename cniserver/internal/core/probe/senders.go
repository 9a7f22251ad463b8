// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import "net/netip"

// A guest remembers the sender of an ordinary ARP request. So the node sends those from addresses that no host has.

// OnLinkSender returns the lowest address in the subnet of a guest's IPv4 address, unless a host may have it. Linux before 5.14
// takes it for a broadcast address, and stays silent.
func OnLinkSender(addr netip.Prefix) (sender netip.Addr, ok bool) {
	const longestWithUnusedAddress = 30
	return addr.Masked().Addr(), addr.Bits() <= longestWithUnusedAddress && addr != addr.Masked()
}

// OffLinkSender returns the dummy address of RFC 7600, which a guest reaches by its default route.
func OffLinkSender() netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 0, 8}) }
