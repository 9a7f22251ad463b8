// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"net"
	"net/netip"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

// dhcpPayload returns the payload of a frame to a DHCP client's port, and the sender's addresses.
func dhcpPayload(frame []byte, port uint16) (payload []byte, from netip.Addr, fromHW net.HardwareAddr, ok bool) {
	d, ok := ether.ParseDatagram(frame)
	if !ok || d.To != port {
		return nil, from, nil, false
	}
	return d.Payload, d.Sender, bytes.Clone(frame[6:12]), true
}

// toServers6 builds a frame with a client's message to all DHCPv6 relays and servers on the link (RFC 8415, 7.1).
func toServers6(hw net.HardwareAddr, message []byte) []byte {
	all := netip.MustParseAddrPort("[ff02::1:2]:547")
	return ether.UDPFrame(hw, ether.MulticastMAC(all.Addr()), netip.AddrPortFrom(ether.LinkLocal(hw), dhcpv6.DefaultClientPort), all, message)
}

// clientFrames6 is clientFrames for DHCPv6. It passes datagrams to the client port, and advertisements of routers and
// neighbors. Of the neighbor solicitations, it passes those for a link-local address, and those of
// a station that wants an address for itself. The others would be too many where many clients probe.
func clientFrames6() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeIPv6, SkipTrue: 13},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 1}, // next header
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.ProtocolICMPv6, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.ProtocolUDP, SkipTrue: 10},
		bpf.LoadAbsolute{Off: ether.HeaderLen + ether.IPv6HeaderLen + 2, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: dhcpv6.DefaultClientPort, SkipTrue: 9, SkipFalse: 8},
		bpf.LoadAbsolute{Off: ether.HeaderLen + ether.IPv6HeaderLen, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.RouterAdvertisement, SkipTrue: 7},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.NeighborAdvertisement, SkipTrue: 6},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.NeighborSolicitation, SkipTrue: 4},
		bpf.LoadAbsolute{Off: ether.HeaderLen + ether.IPv6HeaderLen + 8, Size: 2}, // the target
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0xfe80, SkipTrue: 3},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 8, Size: 4}, // the sender
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: 0xffff},
	}
}
