// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	// These are offsets in a frame.
	ipv4Protocol = ether.HeaderLen + 9
	ipv4Source   = ether.HeaderLen + 12
	ipv6Next     = ether.HeaderLen + 6
	ipv6Source   = ether.HeaderLen + 8
	icmpv6Type   = ether.HeaderLen + 40
	// sampleSize is how much of a frame the filter keeps.
	sampleSize = ipv6Source + net.IPv6len

	// These are the ICMPv6 types of neighbor discovery (RFC 4861).
	neighborSolicit, neighborAdvert = 135, 136
)

var drop, accept bpf.Instruction = bpf.RetConstant{Val: 0}, bpf.RetConstant{Val: sampleSize}

// sourceOf returns the source address of the IP packet in a frame, or the zero Addr if there is none.
func sourceOf(frame []byte) netip.Addr {
	switch {
	case len(frame) >= ipv4Source+net.IPv4len && ether.Type(frame) == unix.ETH_P_IP:
		return netip.AddrFrom4([4]byte(frame[ipv4Source:]))
	case len(frame) >= ipv6Source+net.IPv6len && ether.Type(frame) == unix.ETH_P_IPV6:
		return netip.AddrFrom16([16]byte(frame[ipv6Source:]))
	}
	return netip.Addr{}
}

// dropOutgoingAndTagged returns BPF instructions that drop the frames to the port, and those with a VLAN tag.
func dropOutgoingAndTagged() []bpf.Instruction {
	return slices.Concat(
		ifEqual(bpf.LoadExtension{Num: bpf.ExtType}, unix.PACKET_OUTGOING, drop),
		ifEqual(bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}, 1, drop),
	)
}

// sourceFilter returns the BPF program that accepts the packets of a MAC address that are to be sampled.
func sourceFilter(mac net.HardwareAddr, expected, sampled []netip.Prefix) []bpf.Instruction {
	if len(sampled) >= maxSamples {
		return []bpf.Instruction{drop}
	}
	var ipv4, ipv6 []bpf.Instruction
	for _, p := range slices.Concat(expected, sampled) {
		if p.Addr().Is4() {
			ipv4 = append(ipv4, dropWithin(ipv4Source, p)...)
		} else {
			ipv6 = append(ipv6, dropWithin(ipv6Source, p)...)
		}
	}
	dropDHCP := slices.Concat(
		[]bpf.Instruction{bpf.LoadMemShift{Off: ether.HeaderLen}},
		ifEqual(bpf.LoadIndirect{Off: ether.HeaderLen, Size: 2}, dhcpv4.ServerPort, drop),
		ifEqual(bpf.LoadIndirect{Off: ether.HeaderLen + 2, Size: 2}, dhcpv4.ServerPort, drop),
	)
	dropDiscovery := slices.Concat(
		ifEqual(bpf.LoadAbsolute{Off: icmpv6Type, Size: 1}, neighborSolicit, drop),
		ifEqual(bpf.LoadAbsolute{Off: icmpv6Type, Size: 1}, neighborAdvert, drop),
	)
	ipv4 = append(ipv4, ifEqual(bpf.LoadAbsolute{Off: ipv4Protocol, Size: 1}, unix.IPPROTO_UDP, dropDHCP...)...)
	ipv6 = append(ipv6, ifEqual(bpf.LoadAbsolute{Off: ipv6Next, Size: 1}, unix.IPPROTO_ICMPV6, dropDiscovery...)...)
	etherType := bpf.LoadAbsolute{Off: 12, Size: 2}
	program := slices.Concat(
		ifEqual(etherType, unix.ETH_P_IP, append(ipv4, accept)...),
		ifEqual(etherType, unix.ETH_P_IPV6, append(ipv6, accept)...),
	)
	program = ifEqual(bpf.LoadAbsolute{Off: 10, Size: 2}, uint32(binary.BigEndian.Uint16(mac[4:])), program...)
	program = ifEqual(bpf.LoadAbsolute{Off: 6, Size: 4}, binary.BigEndian.Uint32(mac), program...)
	return append(program, drop)
}

// dropWithin returns BPF instructions that drop a frame if the address at an offset is within a prefix.
func dropWithin(offset uint32, p netip.Prefix) []bpf.Instruction {
	program := []bpf.Instruction{drop}
	for word := range (p.Bits() + 31) / 32 {
		compare := []bpf.Instruction{bpf.LoadAbsolute{Off: offset + uint32(4*word), Size: 4}}
		if bits := p.Bits() - 32*word; bits < 32 {
			compare = append(compare, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: uint32(math.MaxUint32) << (32 - bits)})
		}
		value := binary.BigEndian.Uint32(p.Masked().Addr().AsSlice()[4*word:])
		compare = append(compare, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: value, SkipTrue: uint8(len(program))})
		program = append(compare, program...)
	}
	return program
}

// ifEqual returns BPF instructions that skip then unless load loads the value.
func ifEqual(load bpf.Instruction, value uint32, then ...bpf.Instruction) []bpf.Instruction {
	return append([]bpf.Instruction{load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.Jump{Skip: uint32(len(then))}}, then...)
}
