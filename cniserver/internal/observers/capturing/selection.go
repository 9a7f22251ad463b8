// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/eui64"
)

// lateFrames is how long a port's DHCP, ARP and neighbor discovery are still taken at the uplink after its removal. That shows an
// OFFER that comes too late, and a RELEASE from the node's own port.
const lateFrames = 10 * time.Second

// selection decides which frames concern a workload. It goes by the addresses that the node has recorded for it, so that a
// guest can't draw a neighbor's traffic into a capture by sending from the neighbor's address.
type selection struct {
	allFrames bool
	// ports has the oldest first.
	ports []*port
	// uplinks are by physical network.
	uplinks map[string]uplinks
}

// port is one attachment of the workload.
type port struct {
	key, nadKey string
	// device is the node's end of the veth pair, or the representor. index is 0 if it doesn't exist.
	device  string
	index   int
	segment state.Segment
	// wasLive says that the ADD has succeeded. Until then, the pod may have asked for another host's MAC address.
	wasLive bool
	removed time.Time

	mac                   capture.MAC
	stations, virtualMACs []capture.MAC
	addrs                 []netip.Addr
	// linkLocal and exchange are the latest that the port has sent with its own MAC addresses.
	linkLocal netip.Addr
	exchange  capture.Exchange
}

func (p *port) isPresent() bool { return p.removed.IsZero() }

func (p *port) existedAt(t time.Time) bool { return p.isPresent() || t.Before(p.removed) }

func (p *port) hasMAC(mac capture.MAC) bool { return mac == p.mac || slices.Contains(p.stations, mac) }

// remember takes from a frame that the port has sent what no record has.
func (p *port) remember(h capture.Headers) {
	if p.hasMAC(h.Exchange.Client) {
		p.exchange = h.Exchange
	}
	if p.hasMAC(h.Source) && h.From.Is6() && h.From.IsLinkLocalUnicast() {
		p.linkLocal = h.From
	}
}

// portAt returns the port at which a packet was seen, or nil. The kernel's filter passes none after a port's removal.
func (s *selection) portAt(received packet) *port {
	for _, p := range slices.Backward(s.ports) {
		if p.index == received.index {
			return p
		}
	}
	return nil
}

// placeOf reports whether a packet concerns the workload, and where it was seen.
func (s *selection) placeOf(received packet, h capture.Headers) (capture.Place, bool) {
	if h.Kind == capture.Other && !s.allFrames {
		return capture.Place{}, false
	}
	if p := s.portAt(received); p != nil {
		return capture.Place{Port: p.nadKey}, !received.isOutgoing || s.isForWorkload(p, h)
	}
	for _, p := range s.ports {
		name, isUplink := s.uplinks[p.segment.PhysicalNetwork].devices[received.index]
		if isUplink && p.isConcernedAtUplink(h, received.time) {
			return capture.Place{Uplink: name}, true
		}
	}
	return capture.Place{}, false
}

// isForWorkload judges a frame that the node delivers to a port, which also gets whatever is flooded. A guest with a bond
// uses the addresses of one port on another.
func (s *selection) isForWorkload(at *port, h capture.Headers) bool {
	return slices.Contains(at.virtualMACs, h.Destination) || slices.ContainsFunc(s.ports, func(p *port) bool {
		return p.segment == at.segment && p.isConcerned(h)
	})
}

func (p *port) isConcernedAtUplink(h capture.Headers, when time.Time) bool {
	switch {
	case !p.existedAt(when.Add(-lateFrames)):
		return false
	case h.VLAN != p.segment.VLAN:
		// On another VLAN, the addresses may be another workload's. But a switch with a wrong native VLAN answers there.
		return p.hasMAC(h.Exchange.Client) && h.Exchange == p.exchange
	case h.Kind == capture.Other:
		return p.wasLive && p.existedAt(when) && p.isConcerned(h)
	case !p.existedAt(when):
		return p.isNamedByMAC(h) // Another workload may have its IP address already.
	}
	return p.isConcerned(h)
}

// isConcerned reports whether a frame on the port's segment is from it, for it, or about one of its addresses.
func (p *port) isConcerned(h capture.Headers) bool {
	switch {
	case p.isNamedByMAC(h):
		return true
	case h.Kind == capture.ARP:
		return slices.Contains(p.addrs, h.From) || slices.Contains(p.addrs, h.To)
	case h.Kind != capture.NeighborDiscovery:
		return false
	case h.Operation == capture.RouterAdvertisement:
		return h.Destination.IsMulticast()
	case h.Operation == capture.NeighborSolicitation && h.Target.IsLinkLocalUnicast():
		return h.Destination.IsMulticast() && (h.Target == p.linkLocal || h.Target == eui64.LinkLocal(p.mac[:]))
	}
	return slices.Contains(p.addrs, h.Target)
}

// isNamedByMAC also finds replies by broadcast, and the DHCP messages that the node sends for a guest from its own port.
func (p *port) isNamedByMAC(h capture.Headers) bool {
	return slices.ContainsFunc([]capture.MAC{h.Source, h.Destination, h.Exchange.Client, h.SenderMAC, h.TargetMAC}, func(mac capture.MAC) bool {
		return mac != capture.MAC{} && p.hasMAC(mac)
	})
}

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
