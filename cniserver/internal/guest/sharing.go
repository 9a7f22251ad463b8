// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

// isSharedAddress reports whether an address belongs to another MAC address of the guest on the same NAD, or is about to.
// station is the MAC address that uses it, or "" for the NIC's own. The caller holds g.mu.
func (g *guestPorts) isSharedAddress(key, station string, addr netip.Addr) bool {
	a, ok := g.attachments.Get(key)
	if !ok {
		return false
	}
	for _, sibling := range g.attachments.Siblings(a) {
		if p := g.ports[sibling.Key()]; p != nil && p.mayAdopt() && p.adoption.IsAdopting(addr) {
			return true
		}
	}
	return slices.Contains(g.attachments.SharedAddresses(a, cmp.Or(station, a.MAC), g.leaseOf).Addrs(), addr)
}

// usesSharedAddress reports whether a sighting shows only that the guest uses such an address. That is neither a new address
// nor a forbidden one.
func (g *guestPorts) usesSharedAddress(key, station string, seen watcher.Sighting) bool {
	switch seen := seen.(type) {
	case watcher.ARP:
		return g.isSharedAddress(key, station, seen.Sender)
	case watcher.Neighbor:
		return !seen.Tentative && g.isSharedAddress(key, station, seen.Addr)
	}
	return false
}
