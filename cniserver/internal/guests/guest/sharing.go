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

// usedAddress returns the address that a guest uses in ARP or neighbor discovery.
func usedAddress(seen watcher.Sighting) (netip.Addr, bool) {
	switch seen := seen.(type) {
	case watcher.ARP:
		return seen.Sender, true
	case watcher.Neighbor:
		return seen.Addr, !seen.Tentative
	}
	return netip.Addr{}, false
}
