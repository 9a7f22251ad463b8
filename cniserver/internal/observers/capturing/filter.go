// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"encoding/binary"
	"slices"

	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// maxFilteredMACs keeps a filter within net.core.optmem_max. For more addresses, the filter passes their VLANs whole.
const maxFilteredMACs = 64

// code is a piece of a socket filter.
type code = []bpf.Instruction

// filter returns a socket filter that passes at least the frames that placeOf selects.
func (s *selection) filter() code {
	var ports, uplinks, vlans, macs []uint32
	for _, p := range s.ports {
		if p.isPresent() {
			ports = append(ports, uint32(p.index))
		}
		if p.segment.IsRouted() {
			continue
		}
		for index := range s.uplinks[p.segment.PhysicalNetwork].devices {
			uplinks = append(uplinks, uint32(index))
		}
		vlans = append(vlans, uint32(p.segment.VLAN))
		for _, mac := range append([]capture.MAC{p.mac}, p.stations...) {
			macs = append(macs, binary.BigEndian.Uint32(mac[2:]))
		}
	}
	atPort := acceptDefaultKinds()
	onOwnVLAN := acceptDefaultKinds()
	if s.allFrames {
		atPort = accept()
		onOwnVLAN = slices.Concat(acceptMACs(macs), onOwnVLAN)
	}
	atUplink := slices.Concat(loadVLAN(), when(vlans, onOwnVLAN), loadEtherType(), acceptDHCP(), reject())
	return slices.Concat(code{bpf.LoadExtension{Num: bpf.ExtInterfaceIndex}}, when(ports, atPort), when(uplinks, atUplink), reject())
}

func accept() code { return code{bpf.RetConstant{Val: snapLen}} }

func reject() code { return code{bpf.RetConstant{}} }

// when runs some pieces if the accumulator has one of the values, and skips them otherwise. It leaves the distance to
// unconditional jumps, because a conditional one reaches only 255 instructions.
func when(values []uint32, pieces ...code) (c code) {
	values = distinct(values)
	for i, value := range values {
		c = append(c, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: 1}, bpf.Jump{Skip: uint32(2*(len(values)-i) - 1)})
	}
	body := slices.Concat(pieces...)
	return slices.Concat(c, code{bpf.Jump{Skip: uint32(len(body))}}, body)
}

func distinct(values []uint32) []uint32 { return slices.Compact(slices.Sorted(slices.Values(values))) }

func is(values ...uint32) []uint32 { return values }

// loadVLAN loads the frame's VLAN, or 0. The kernel keeps the tag apart from the frame, except in what the userspace
// datapath sends, or a NIC without VLAN offload.
func loadVLAN() code {
	return slices.Concat(
		code{bpf.LoadConstant{Dst: bpf.RegX}, bpf.LoadAbsolute{Off: 12, Size: 2}},
		when(is(capture.TypeVLAN), code{bpf.LoadAbsolute{Off: 14, Size: 2}, bpf.TAX{}}),
		code{bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}},
		when(is(1), code{bpf.LoadExtension{Num: bpf.ExtVLANTag}, bpf.TAX{}}),
		code{bpf.TXA{}, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: ether.VLANIDMask}},
	)
}

// loadEtherType also sets the index register to the start of the Ethernet payload.
func loadEtherType() code {
	return slices.Concat(
		code{bpf.LoadConstant{Dst: bpf.RegX, Val: ether.HeaderLen}, bpf.LoadAbsolute{Off: 12, Size: 2}},
		when(is(capture.TypeVLAN), code{
			bpf.LoadConstant{Dst: bpf.RegX, Val: ether.HeaderLen + ether.VLANTagLen},
			bpf.LoadAbsolute{Off: 12 + ether.VLANTagLen, Size: 2},
		}),
	)
}

// load loads a field at an offset from the index register.
func load(offset uint32, size int) code { return code{bpf.LoadIndirect{Off: offset, Size: size}} }

// acceptMACs accepts a frame whose source or destination ends with one of these four bytes, and goes on with any other.
func acceptMACs(ends []uint32) code {
	if len(distinct(ends)) > maxFilteredMACs {
		return accept()
	}
	return slices.Concat(
		code{bpf.LoadAbsolute{Off: 2, Size: 4}}, when(ends, accept()),
		code{bpf.LoadAbsolute{Off: 8, Size: 4}}, when(ends, accept()),
	)
}

// acceptDefaultKinds accepts DHCP, ARP and neighbor discovery, and rejects the rest.
func acceptDefaultKinds() code {
	discovery := is(capture.RouterSolicitation, capture.RouterAdvertisement, capture.NeighborSolicitation, capture.NeighborAdvertisement, capture.Redirect)
	return slices.Concat(
		loadEtherType(),
		when(is(capture.TypeARP, capture.TypeRARP), accept()),
		acceptDHCP(),
		when(is(capture.TypeIPv6),
			load(6, 1),
			when(is(capture.ProtocolICMPv6), load(40, 1), when(discovery, accept()), reject()),
			when(is(capture.ProtocolUDP), load(42, 2), when(is(capture.PortDHCPv6Client, capture.PortDHCPv6Server), accept())),
		),
		reject(),
	)
}

// acceptDHCP follows loadEtherType. It accepts DHCPv4, rejects other IPv4, and goes on with the rest.
func acceptDHCP() code {
	skipIPHeader := append(load(0, 1),
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 0x0f},
		bpf.ALUOpConstant{Op: bpf.ALUOpMul, Val: 4},
		bpf.ALUOpX{Op: bpf.ALUOpAdd},
		bpf.TAX{},
	)
	return when(is(capture.TypeIPv4),
		load(9, 1),
		when(is(capture.ProtocolUDP), skipIPHeader, load(2, 2), when(is(capture.PortDHCPServer, capture.PortDHCPClient), accept())),
		reject(),
	)
}
