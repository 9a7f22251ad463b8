// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Allowed lists what a port may send. As in OVN's port security, a frame must be IP or ARP without a VLAN tag, and
// ARP and neighbor discovery must name the frame's own source as their sender.
type Allowed struct {
	MACs []net.HardwareAddr
	// Sources are the addresses of the port. The kernel compares them in this order, so the busiest should be first.
	Sources []netip.Prefix
	// Routed, apart from OnLink, are addresses that the port may send from, but not answer ARP or neighbor discovery for.
	Routed, OnLink []netip.Prefix
}

// HasMAC reports whether the port may send from a MAC address.
func (a Allowed) HasMAC(mac string) bool {
	return slices.ContainsFunc(a.MACs, func(own net.HardwareAddr) bool { return own.String() == mac })
}

// Allows reports whether the port may send a frame. The socket's filter decides in the same way.
func (a Allowed) Allows(s Sample) bool {
	switch {
	case s.Tagged, !a.HasMAC(s.SourceMAC), s.ARPSenderMAC != "":
		return false
	case covers(a.Sources, s.Source):
		return true
	}
	return s.Protocol != ARP && s.Protocol != Advertisement && covers(a.Routed, s.Source) && !covers(a.OnLink, s.Source)
}

// Receives reports whether the port may get the packets for an IP address.
func (a Allowed) Receives(addr netip.Addr) bool {
	return covers(a.Sources, addr) || covers(a.Routed, addr) && !covers(a.OnLink, addr)
}

// shortened returns lists of at most limit prefixes, which allow no frame that a doesn't. limit must be at least 2.
func (a Allowed) shortened(limit int) Allowed {
	a.Sources = a.Sources[:min(len(a.Sources), limit)]
	a.Routed = a.Routed[:min(len(a.Routed), limit)]
	a.OnLink = slices.DeleteFunc(slices.Clone(a.OnLink), func(p netip.Prefix) bool { return !slices.ContainsFunc(a.Routed, p.Overlaps) })
	const steps = 32
	for step := steps; len(a.OnLink) > limit; step-- { // widen the prefixes until enough of them are equal
		for i, p := range a.OnLink {
			a.OnLink[i] = netip.PrefixFrom(p.Addr(), min(p.Bits(), p.Addr().BitLen()*step/steps)).Masked()
		}
		slices.SortFunc(a.OnLink, netip.Prefix.Compare)
		a.OnLink = slices.Compact(a.OnLink)
	}
	return a
}

var ignore, accept bpf.Instruction = bpf.RetConstant{Val: 0}, bpf.RetConstant{Val: sampleSize}

// filter returns the program that accepts the frames that are neither allowed nor from a muted sender. An allowed frame leaves it
// as soon as its address is found.
func (a Allowed) filter(muted []sender) program {
	return slices.Concat(
		isOutgoing.then(ignore),
		ifAny([]condition{hasVLAN(untagged)}, ifAny(a.hasMACAt(sourceMAC), a.ignoreAllowedSources())),
		acceptUnless(muted),
	)
}

// inboundFilter returns the program that accepts the packets for which Receives is false, unless their sender is muted.
func (a Allowed) inboundFilter(muted []sender) program {
	ipv4 := a.ignoreOwnOrRouted(ipv4Source+net.IPv4len, net.IPv4len)
	ipv6 := a.ignoreOwnOrRouted(ipv6Source+net.IPv6len, net.IPv6len)
	return slices.Concat(
		unlessAny([]condition{isOutgoing}, program{ignore}),
		unlessAny(a.hasMACAt(0), program{ignore}),
		ifElse(hasEtherType(unix.ETH_P_IP), ipv4, ifElse(hasEtherType(unix.ETH_P_IPV6), ipv6, program{ignore})),
		acceptUnless(muted),
	)
}

// isOutgoing holds for the frames that the node sends to the port.
var isOutgoing = condition{{program{bpf.LoadExtension{Num: bpf.ExtType}}, unix.PACKET_OUTGOING}}

// hasMACAt returns a condition for each of the port's MAC addresses.
func (a Allowed) hasMACAt(offset uint32) (all []condition) {
	for _, mac := range a.MACs {
		all = append(all, hasBytes(offset, mac...))
	}
	return all
}

func acceptUnless(muted []sender) program {
	var isMuted []condition
	for _, s := range muted {
		isMuted = append(isMuted, slices.Concat(hasVLAN(s.vlan), hasBytes(sourceMAC, []byte(s.header)...), hasBytes(s.addressOffset, []byte(s.address)...)))
	}
	return append(ignoreAny(isMuted), accept)
}

// ignoreOwnOrRouted returns the part of a filter that ignores a frame by the IP address at an offset.
func (a Allowed) ignoreOwnOrRouted(offset uint32, length int) program {
	routed := unlessAny(isWithin(offset, length, a.OnLink), ignoreAny(isWithin(offset, length, a.Routed)))
	return append(ignoreAny(isWithin(offset, length, a.Sources)), routed...)
}

// ignoreAllowedSources returns the part of the filter for untagged frames from the port's MAC addresses.
func (a Allowed) ignoreAllowedSources() program {
	own := func(offset uint32, length int) program { return ignoreAny(isWithin(offset, length, a.Sources)) }
	ipv4 := a.ignoreOwnOrRouted(ipv4Source, net.IPv4len)
	ipv6 := ifElse(isICMPv6(neighborAdvert),
		unlessNamesOtherMAC(neighborAdvert, own(neighborTarget, net.IPv6len)),
		unlessNamesOtherMAC(neighborSolicit, a.ignoreOwnOrRouted(ipv6Source, net.IPv6len)))
	arp := ifAny([]condition{slices.Concat(hasEtherType(unix.ETH_P_ARP), hasSourceMACAt(arpSenderMAC))}, own(arpSender, net.IPv4len))
	return ifElse(hasEtherType(unix.ETH_P_IP), ipv4, ifElse(hasEtherType(unix.ETH_P_IPV6), ipv6, arp))
}

// unlessNamesOtherMAC returns a program that runs body, except for neighbor discovery of one type that names another MAC address
// than its frame's source. It checks the length first, because a load beyond the end would make the filter ignore the frame.
func unlessNamesOtherMAC(kind byte, body program) program {
	hasNoOption := hasBytes(ipv6Length, 0, neighborOption-ipv6Payload)
	harmless := []condition{hasNoOption, hasSourceMACAt(neighborMAC), hasBytes(neighborMAC, make([]byte, macLen)...)}
	check := unlessAny(harmless, hasBytes(neighborOption, linkLayerOptions[kind]...).then(skip(body)))
	return append(ifAny([]condition{isICMPv6(kind)}, check), body...)
}

func isICMPv6(kind byte) condition {
	return slices.Concat(hasBytes(ipv6Next, unix.IPPROTO_ICMPV6), hasBytes(ipv6Payload, kind))
}

func hasSourceMACAt(offset uint32) condition {
	return condition{areEqual(sourceMAC, offset, 4), areEqual(sourceMAC+4, offset+4, 2)}
}

// areEqual compares the bytes at two offsets with each other.
func areEqual(one, other uint32, size int) comparison {
	return comparison{load: program{bpf.LoadAbsolute{Off: one, Size: size}, bpf.TAX{}, bpf.LoadAbsolute{Off: other, Size: size}, bpf.ALUOpX{Op: bpf.ALUOpXor}}}
}

func hasVLAN(id int) condition {
	isTagged := program{bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}}
	if id == untagged {
		return condition{{isTagged, 0}}
	}
	loadID := program{bpf.LoadExtension{Num: bpf.ExtVLANTag}, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: vlanIDMask}}
	return condition{{isTagged, 1}, {loadID, uint32(id)}}
}

func ignoreAny(conditions []condition) (p program) {
	for _, c := range conditions {
		p = append(p, c.then(ignore)...)
	}
	return p
}

// A program is a part of a BPF program. Unless it returns, the instruction after it runs next.
type program = []bpf.Instruction

// A condition holds if each of its comparisons does.
type condition []comparison

// A comparison holds if load leaves the value in register A.
type comparison struct {
	load  program
	value uint32
}

// hasBits returns the condition that a frame has the first bits of data at an offset.
func hasBits(offset uint32, data []byte, bits int) (c condition) {
	for bits > 0 {
		size := min(len(data), 4)
		var value uint32
		for _, b := range data[:size] {
			value = value<<8 | uint32(b)
		}
		load := program{bpf.LoadAbsolute{Off: offset, Size: size}}
		if unused := 8*size - bits; unused > 0 {
			load = append(load, bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: uint32(unused)})
			value >>= unused
		}
		c = append(c, comparison{load, value})
		offset += uint32(size)
		data = data[size:]
		bits -= 8 * size
	}
	return c
}

func hasBytes(offset uint32, data ...byte) condition { return hasBits(offset, data, 8*len(data)) }

// storeMAC returns a program that copies a frame's MAC address into scratch memory, for hasStoredMAC. The kernel expands each
// load from a frame into many instructions, so a long list of hasBytes would exceed net.core.optmem_max.
func storeMAC(offset uint32) program {
	return program{
		bpf.LoadAbsolute{Off: offset, Size: 2}, bpf.StoreScratch{Src: bpf.RegA, N: 0},
		bpf.LoadAbsolute{Off: offset + 2, Size: 4}, bpf.StoreScratch{Src: bpf.RegA, N: 1},
	}
}

func hasStoredMAC(mac net.HardwareAddr) condition {
	return condition{
		{program{bpf.LoadScratch{Dst: bpf.RegA, N: 1}}, binary.BigEndian.Uint32(mac[2:])},
		{program{bpf.LoadScratch{Dst: bpf.RegA, N: 0}}, uint32(binary.BigEndian.Uint16(mac))},
	}
}

func hasEtherType(kind uint16) condition { return hasBytes(etherType, byte(kind>>8), byte(kind)) }

// isWithin returns a condition for each prefix of the family whose addresses have this length in bytes.
func isWithin(offset uint32, length int, prefixes []netip.Prefix) (all []condition) {
	for _, p := range prefixes {
		if p.Addr().BitLen() == 8*length {
			all = append(all, hasBits(offset, p.Addr().AsSlice(), p.Bits()))
		}
	}
	return all
}

// then returns a program that runs one instruction if the condition holds.
func (c condition) then(instruction bpf.Instruction) program {
	p := program{instruction}
	for _, test := range slices.Backward(c) {
		p = slices.Concat(test.load, program{bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: test.value, SkipTrue: uint8(len(p))}}, p)
	}
	return p
}

// unlessAny returns a program that runs body unless one of the conditions holds.
func unlessAny(conditions []condition, body program) program {
	for _, c := range slices.Backward(conditions) {
		body = append(c.then(skip(body)), body...)
	}
	return body
}

// ifAny returns a program that runs body if one of the conditions holds.
func ifAny(conditions []condition, body program) program {
	return append(unlessAny(conditions, program{skip(body)}), body...)
}

// ifElse returns a program that runs one of two others.
func ifElse(c condition, body, otherwise program) program {
	return append(ifAny([]condition{c}, append(slices.Clip(body), skip(otherwise))), otherwise...)
}

func skip(p program) bpf.Instruction { return bpf.Jump{Skip: uint32(len(p))} }
