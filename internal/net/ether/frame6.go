// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ether

import (
	"bytes"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/eui64"
)

// Protocol numbers and lengths of IPv6.
const (
	TypeIPv6       = 0x86dd
	ProtocolICMPv6 = 58
	IPv6HeaderLen  = 40 // without extension headers

	// Messages of neighbor discovery (RFC 4861, 4.3 and 4.4), and their length without options.
	NeighborSolicitation  = 135
	NeighborAdvertisement = 136
	neighborLen           = 24

	// Flags of a neighbor advertisement.
	flagSolicited = 0x40
	flagOverride  = 0x20

	// Messages of router discovery (RFC 4861, 4.1 and 4.2), and the length of an advertisement without options.
	RouterSolicitation  = 133
	RouterAdvertisement = 134
	routerLen           = 16

	// sourceLinkLayer is the option with the sender's hardware address (RFC 4861, 4.6.1).
	sourceLinkLayer = 1
)

// LinkLocal returns the link-local address that follows from a hardware address (RFC 4291, appendix A).
func LinkLocal(hw net.HardwareAddr) netip.Addr {
	return eui64.LinkLocal(hw)
}

// MulticastMAC returns the link-layer address of an IPv6 multicast group (RFC 2464, 7).
func MulticastMAC(group netip.Addr) net.HardwareAddr {
	a := group.As16()
	return net.HardwareAddr{0x33, 0x33, a[12], a[13], a[14], a[15]}
}

// SolicitedNode returns the solicited-node multicast address of an IPv6 address (RFC 4291, 2.7.1).
func SolicitedNode(addr netip.Addr) netip.Addr {
	a := addr.As16()
	return netip.AddrFrom16([16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff, 13: a[13], 14: a[14], 15: a[15]})
}

// SolicitationFrame builds a frame that asks who has target. Duplicate address detection asks from :: (RFC 4862,
// 5.4.2). But port security may drop that source, and such a frame makes other hosts that are probing target give it up.
func SolicitationFrame(hw net.HardwareAddr, from, target netip.Addr) []byte {
	group := SolicitedNode(target)
	return solicitationFrame(hw, MulticastMAC(group), from, group, target)
}

// UnicastSolicitationFrame builds a frame that asks one host whether it has target (RFC 4861, 7.3.3).
func UnicastSolicitationFrame(hw, to net.HardwareAddr, from, target netip.Addr) []byte {
	return solicitationFrame(hw, to, from, target, target)
}

func solicitationFrame(hw, to net.HardwareAddr, from, destination, target netip.Addr) []byte {
	message := append([]byte{NeighborSolicitation, 0, 0, 0, 0, 0, 0, 0}, target.AsSlice()...)
	if !from.IsUnspecified() {
		message = append(append(message, sourceLinkLayer, 1), hw...)
	}
	return IPFrame(hw, to, from, destination, ProtocolICMPv6, 255, message, 2)
}

// AdvertisementFrame builds the answer to a neighbor solicitation for own.
func AdvertisementFrame(hw, to net.HardwareAddr, own, asker netip.Addr) []byte {
	return advertisementFrame(hw, to, own, asker, flagSolicited|flagOverride)
}

func advertisementFrame(hw, to net.HardwareAddr, own, destination netip.Addr, flags byte) []byte {
	message := append([]byte{NeighborAdvertisement, 0, 0, 0, flags, 0, 0, 0}, own.AsSlice()...)
	return IPFrame(hw, to, own, destination, ProtocolICMPv6, 255, append(append(message, 2, 1), hw...), 2)
}

// ParseNeighbor returns the type, the target and the sender of a neighbor discovery message.
func ParseNeighbor(frame []byte) (kind byte, target, from netip.Addr, fromHW net.HardwareAddr, ok bool) {
	m, from, ok := IPPayload(frame, ProtocolICMPv6)
	if !ok || len(m) < neighborLen || frame[HeaderLen+7] != 255 {
		return 0, target, from, nil, false
	}
	return m[0], netip.AddrFrom16([16]byte(m[8:24])), from, bytes.Clone(frame[6:12]), true
}

// Destination6 returns the destination of a frame that IPPayload has accepted as IPv6.
func Destination6(frame []byte) netip.Addr {
	return netip.AddrFrom16([16]byte(frame[HeaderLen+24:]))
}

// RouterSolicitationFrame builds a frame that asks all routers for an advertisement.
func RouterSolicitationFrame(hw net.HardwareAddr, from netip.Addr) []byte {
	message := append([]byte{RouterSolicitation, 0, 0, 0, 0, 0, 0, 0, sourceLinkLayer, 1}, hw...)
	group := netip.IPv6LinkLocalAllRouters()
	return IPFrame(hw, MulticastMAC(group), from, group, ProtocolICMPv6, 255, message, 2)
}

// ParseRouterAdvertisement returns a router's address, and the hardware address to which hosts send their packets for
// it. With a virtual router, that may not be the frame's source.
func ParseRouterAdvertisement(frame []byte) (router netip.Addr, hw net.HardwareAddr, ok bool) {
	m, router, ok := IPPayload(frame, ProtocolICMPv6)
	if !ok || len(m) < routerLen || m[0] != RouterAdvertisement || frame[HeaderLen+7] != 255 || !router.Is6() || !router.IsLinkLocalUnicast() {
		return netip.Addr{}, nil, false
	}
	const unit = 8 // of an option's length
	for options := m[routerLen:]; len(options) >= unit; options = options[unit*int(options[1]):] {
		if options[1] == 0 || unit*int(options[1]) > len(options) {
			return netip.Addr{}, nil, false
		}
		if options[0] == sourceLinkLayer {
			return router, bytes.Clone(options[2:unit]), true
		}
	}
	return router, bytes.Clone(frame[6:12]), true
}
