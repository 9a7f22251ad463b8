// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	// leastMTU is the smallest MTU that a link is believed to have. Some firewalls drop ICMP above 1,024 bytes, and that is no
	// fault of the network.
	leastMTU = 1200
	// ethernetMTU is what a port has that nobody has configured.
	ethernetMTU = 1500
)

// largestPassing returns the largest size up to mtu that passes, or 0 if even leastMTU doesn't. likely is the last result, or 0.
func largestPassing(mtu, likely int, passes func(p probe.Patience, size int) bool) int {
	if passes(quick, mtu) {
		return mtu
	}
	if mtu <= leastMTU || !passes(quick, leastMTU) {
		return 0
	}
	passing, lost := leastMTU, mtu
	try := func(size int) {
		switch {
		case size <= passing || size >= lost:
		case passes(quick, size):
			passing = size
		default:
			lost = size
		}
	}
	for _, size := range []int{likely, likely + 1, ethernetMTU, ethernetMTU + ether.VLANTagLen + 1} {
		try(size)
	}
	for lost-passing > 1 {
		try((passing + lost) / 2)
	}
	// A busy gateway loses probes of any size, so the difference has to show once more.
	if passes(once, mtu) {
		return mtu
	}
	if !passes(quick, passing) {
		return 0
	}
	if passing > ethernetMTU && passing <= ethernetMTU+ether.VLANTagLen { // ports leave room for a VLAN tag
		return ethernetMTU
	}
	return passing
}

// sizeHistory holds the largest packets that a subnet's peer has answered.
type sizeHistory struct {
	// peer is the zero Addr if the sizes come from before the daemon's start.
	peer netip.Addr
	// byPing is apart, because a router may take a long ARP request and drop an IP packet of that size.
	byPing, byAnyProbe int
}

// before returns the largest size that has passed, among the results that can be compared with an examination.
func (h sizeHistory) before(e examination) int {
	switch {
	case h.peer.IsValid() && h.peer != e.Peer:
		return 0
	case e.byPing:
		return h.byPing
	}
	return h.byAnyProbe
}

// add notes an examination in which packets of full size have passed. Smaller results differ by a few bytes with the kind of probe.
func (h *sizeHistory) add(e examination) {
	if e.Passes == 0 || e.Passes < e.MTU {
		return
	}
	if h.peer != e.Peer {
		*h = sizeHistory{peer: e.Peer}
	}
	h.byAnyProbe = max(h.byAnyProbe, e.Passes)
	if e.byPing {
		h.byPing = max(h.byPing, e.Passes)
	}
}
