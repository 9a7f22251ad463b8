// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
)

// This file has what makes one site differ from another.

// scope is a further subnet of a DHCPServer.
type scope struct {
	// own is the server's address there.
	own     netip.Prefix
	gateway netip.Addr
}

// AddScope gives the server an address in a further subnet, where it leases reserved addresses. gateway may be the zero Addr.
func (s *DHCPServer) AddScope(own netip.Prefix, gateway netip.Addr) {
	s.AddAddr(own.Addr())
	s.segment.locked(func() { s.scopes = append(s.scopes, scope{own, gateway}) })
}

func (s *DHCPServer) scopeOf(client net.HardwareAddr) scope {
	for _, each := range s.scopes {
		if each.own.Contains(s.reserved[client.String()]) {
			return each
		}
	}
	return scope{netip.PrefixFrom(s.addrs[0], Subnet.Bits()), s.gateway}
}

// sourceFor returns the address from which the host asks for a neighbor. It takes further subnets to have 256 addresses.
func (h *Host) sourceFor(neighbor netip.Addr) netip.Addr {
	return h.addrs[max(0, slices.IndexFunc(h.addrs, netip.PrefixFrom(neighbor, 24).Contains))]
}

// SetRouter makes the host reach the addresses outside Subnet through a router.
func (h *Host) SetRouter(router netip.Addr) { h.segment.locked(func() { h.router = router }) }

func (h *Host) nextHop(to netip.Addr) netip.Addr {
	if h.router.IsValid() && !Subnet.Contains(to) {
		return h.router
	}
	return to
}

// AddAnycast gives the host an address for which it answers ARP with a virtual MAC address. It sends nothing else from that.
func (h *Host) AddAnycast(addr netip.Addr, mac net.HardwareAddr) {
	h.segment.mu.Lock()
	defer h.segment.mu.Unlock()
	h.addrs = append(h.addrs, addr)
	h.anycastAddr = addr
	h.anycastMAC = mac
}

func (h *Host) macFor(addr netip.Addr) net.HardwareAddr {
	if addr == h.anycastAddr {
		return h.anycastMAC
	}
	return h.MAC
}

// Discard makes the host ignore the frames that match, in addition to those of earlier calls.
func (h *Host) Discard(matches func(frame []byte) bool) (undo func()) {
	h.segment.locked(func() {
		h.discards = append(h.discards, func(frame []byte) bool { return matches != nil && matches(frame) })
	})
	return func() { h.segment.locked(func() { matches = nil }) }
}

func (h *Host) accepts(frame []byte) bool {
	isForHost := frame[0]&1 == 1 || bytes.HasPrefix(frame, h.MAC) || bytes.Equal(frame[:6], h.anycastMAC)
	return isForHost && !slices.ContainsFunc(h.discards, func(matches func([]byte) bool) bool { return matches(frame) })
}

// ForgetNeighbors empties the host's ARP cache.
func (h *Host) ForgetNeighbors() {
	h.segment.mu.Lock()
	defer h.segment.mu.Unlock()
	for _, n := range h.neighbors {
		h.enterState(n, stateFailed)
	}
}

// UplinkMAC returns the MAC address of the node's own network card.
func (n *Node) UplinkMAC() net.HardwareAddr { return n.uplinkMAC }

// SetLink sets the state and the MTU of the node's uplink, which the daemon can read.
func (n *Node) SetLink(isUp bool, mtu int) {
	n.segment.mu.Lock()
	defer n.segment.mu.Unlock()
	n.isDown = !isUp
	n.mtu = mtu
}
