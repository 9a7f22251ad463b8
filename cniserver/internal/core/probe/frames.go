// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	ipv4HeaderLen = 20
	echoHeaderLen = 8
	// SmallPacket is the size of a probe that any link carries.
	SmallPacket = 84
	hopLimit    = 64

	echoReply4, echoRequest4 = 0, 8
	echoRequest6, echoReply6 = 128, 129
)

// echoRequest builds an ICMP echo request whose IP packet has the given size. token is its identifier and sequence number.
func echoRequest(from, to net.HardwareAddr, source, destination netip.Addr, token uint32, size int) []byte {
	message := func(kind byte, ipHeaderLen int) []byte {
		m := make([]byte, max(size, SmallPacket)-ipHeaderLen)
		m[0] = kind
		binary.BigEndian.PutUint32(m[4:], token)
		copy(m[echoHeaderLen:], "ovn-dhcp-ipam probe")
		return m
	}
	if source.Is6() {
		return ether.IPFrame(from, to, source, destination, unix.IPPROTO_ICMPV6, hopLimit, message(echoRequest6, ether.IPv6HeaderLen), 2)
	}
	m := message(echoRequest4, ipv4HeaderLen)
	binary.BigEndian.PutUint16(m[2:], ether.PlainChecksum(m))
	return ether.Encapsulate(from, to, source, destination, unix.IPPROTO_ICMP, hopLimit, m)
}

// isEchoReply reports whether a frame answers an echoRequest. It reads only the headers, since the socket truncates large frames.
func isEchoReply(frame []byte, token uint32) bool {
	if len(frame) < ether.HeaderLen+ether.IPv6HeaderLen+echoHeaderLen {
		return false
	}
	ip := frame[ether.HeaderLen:]
	switch ether.Type(frame) {
	case ether.TypeIPv4:
		return ip[ipv4HeaderLen] == echoReply4 && binary.BigEndian.Uint32(ip[ipv4HeaderLen+4:]) == token
	case ether.TypeIPv6:
		return ip[ether.IPv6HeaderLen] == echoReply6 && binary.BigEndian.Uint32(ip[ether.IPv6HeaderLen+4:]) == token
	}
	return false
}

// padded returns a frame that is as long as one with an IP packet of the given size, and goes to one host.
func padded(frame []byte, to net.HardwareAddr, size int) []byte {
	long := make([]byte, max(len(frame), ether.HeaderLen+size))
	copy(long, frame)
	copy(long, to)
	return long
}

// replyFilter passes ARP replies, ICMP and ICMPv6.
func replyFilter() []bpf.Instruction {
	var filter []bpf.Instruction
	accept := func(etherType, offset, value uint32) {
		filter = append(filter,
			bpf.LoadAbsolute{Off: 12, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: etherType, SkipTrue: 3},
			bpf.LoadAbsolute{Off: ether.HeaderLen + offset, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: value, SkipTrue: 1},
			bpf.RetConstant{Val: math.MaxUint16},
		)
	}
	accept(ether.TypeARP, 7, ether.ARPOpReply)
	accept(ether.TypeIPv4, 9, unix.IPPROTO_ICMP)
	accept(ether.TypeIPv6, 6, unix.IPPROTO_ICMPV6)
	return append(filter, bpf.RetConstant{})
}

// ARP is an ARP packet that has passed an uplink.
type ARP struct {
	VLAN                int
	IsOutgoing, IsReply bool
	// IsAdmitted says that the bridge takes a broadcast from this uplink even if it is the node's own.
	IsAdmitted bool
	// To is the frame's destination.
	To, SenderMAC  string
	Sender, Target netip.Addr
}

// parseARP decodes a frame, which may have a VLAN tag.
func parseARP(tagged []byte) (ARP, bool) {
	frame, vlan := ether.CutVLANTag(tagged)
	packet, ok := ether.ParseARP(frame)
	if !ok {
		return ARP{}, false
	}
	return ARP{
		VLAN:      vlan,
		IsReply:   packet.IsReply,
		To:        net.HardwareAddr(frame[:6]).String(),
		SenderMAC: packet.SenderMAC.String(),
		Sender:    packet.Sender,
		Target:    packet.Target,
	}, true
}
