// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adoption

import "net/netip"

// IsAdopting reports whether an address is granted to the NIC, or is on its way there and fits within the NIC's limit.
// The guest's other NICs on the NAD then leave it alone. They do see it, because Linux answers the node's probe on each.
func (p *Port) IsAdopting(addr netip.Addr) bool {
	if p.offer.Grants(addr) {
		return true
	}
	ahead := len(p.othersThan(addr))
	for _, c := range p.candidates {
		r, inRange := p.offer.RangeOf(c.addr)
		if !inRange || c.stage == rejected || c.addr.Is4() != addr.Is4() {
			continue
		}
		if c.addr == addr {
			return ahead < r.PerNIC
		}
		ahead++
	}
	return false
}
