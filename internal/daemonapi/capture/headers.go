// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capture

import (
	"encoding/binary"
	"net"
	"net/netip"
)

// EtherTypes.
const (
	TypeIPv4 = 0x0800
	TypeARP  = 0x0806
	TypeRARP = 0x8035
	TypeVLAN = 0x8100
	TypeIPv6 = 0x86dd
)

// IP protocols.
const (
	ProtocolICMP   = 1
	ProtocolTCP    = 6
	ProtocolUDP    = 17
	ProtocolICMPv6 = 58
)

// UDP ports.
const (
	PortDHCPServer   = 67
	PortDHCPClient   = 68
	PortDHCPv6Client = 546
	PortDHCPv6Server = 547
)

// The ICMPv6 types of neighbor discovery (RFC 4861).
const (
	RouterSolicitation = 133 + iota
	RouterAdvertisement
	NeighborSolicitation
	NeighborAdvertisement
	Redirect
)

// MAC is a MAC address that can be compared with ==.
type MAC [6]byte

func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }

// IsMulticast is also true for the broadcast address.
func (m MAC) IsMulticast() bool { return m[0]&1 != 0 }

// Kind tells apart the protocols that a capture takes by default.
type Kind int

// The kinds of frames. ARP includes RARP, with which QEMU announces a migrated guest.
const (
	Other Kind = iota
	ARP
	DHCP
	DHCPv6
	NeighborDiscovery
)

// Headers has the fields of a frame by which a capture selects and describes it. Those that the frame lacks are zero.
type Headers struct {
	Kind                Kind
	Source, Destination MAC
	// VLAN is that of the outer tag.
	VLAN      int
	EtherType uint16
	// From and To are the addresses in the IP header, or the sender and the target of ARP.
	From, To netip.Addr
	Protocol uint8
	// IsLaterFragment says that the frame is an IPv4 fragment without the transport's header.
	IsLaterFragment  bool
	FromPort, ToPort uint16
	// Operation is the opcode of ARP, or the type of a message of neighbor discovery.
	Operation int
	// SenderMAC and TargetMAC are the hardware addresses in ARP.
	SenderMAC, TargetMAC MAC
	// Target is the address that a message of neighbor discovery is about.
	Target netip.Addr
	// Exchange is set for DHCPv4.
	Exchange Exchange
	// Payload is what follows the UDP header, or else the IP header.
	Payload []byte
}

// Exchange identifies the DHCPv4 messages that belong together.
type Exchange struct {
	Client MAC
	ID     uint32
}

// ReadHeaders reads as much of a frame as makes sense. Unlike the daemon's other parsers it rejects nothing, because a
// malformed frame may be just what the user is looking for. It doesn't follow IPv6 extension headers.
func ReadHeaders(frame []byte) (h Headers) {
	if len(frame) < 14 {
		return h
	}
	h.Destination = MAC(frame)
	h.Source = MAC(frame[6:])
	h.EtherType = binary.BigEndian.Uint16(frame[12:])
	packet := frame[14:]
	if h.EtherType == TypeVLAN && len(packet) >= 4 {
		h.VLAN = int(binary.BigEndian.Uint16(packet) & 0xfff)
		h.EtherType = binary.BigEndian.Uint16(packet[2:])
		packet = packet[4:]
	}
	switch h.EtherType {
	case TypeARP, TypeRARP:
		h.readARP(packet)
	case TypeIPv4:
		h.readIPv4(packet)
	case TypeIPv6:
		h.readIPv6(packet)
	}
	return h
}

func (h *Headers) readARP(packet []byte) {
	h.Kind = ARP
	if len(packet) < 28 || packet[4] != 6 || packet[5] != 4 { // These are the lengths of the addresses.
		return
	}
	h.Operation = int(binary.BigEndian.Uint16(packet[6:]))
	h.SenderMAC = MAC(packet[8:])
	h.From = netip.AddrFrom4([4]byte(packet[14:]))
	h.TargetMAC = MAC(packet[18:])
	h.To = netip.AddrFrom4([4]byte(packet[24:]))
}

func (h *Headers) readIPv4(packet []byte) {
	if len(packet) < 20 {
		return
	}
	h.Protocol = packet[9]
	h.From = netip.AddrFrom4([4]byte(packet[12:]))
	h.To = netip.AddrFrom4([4]byte(packet[16:]))
	h.IsLaterFragment = binary.BigEndian.Uint16(packet[6:])&0x1fff != 0
	headerLen := int(packet[0]&0x0f) * 4
	if h.IsLaterFragment || headerLen < 20 || headerLen > len(packet) {
		return
	}
	h.readTransport(packet[headerLen:])
	if !h.isUDPTo(PortDHCPServer, PortDHCPClient) {
		return
	}
	h.Kind = DHCP
	if len(h.Payload) >= 34 {
		h.Exchange = Exchange{Client: MAC(h.Payload[28:]), ID: binary.BigEndian.Uint32(h.Payload[4:])}
	}
}

func (h *Headers) readIPv6(packet []byte) {
	if len(packet) < 40 {
		return
	}
	h.Protocol = packet[6]
	h.From = netip.AddrFrom16([16]byte(packet[8:]))
	h.To = netip.AddrFrom16([16]byte(packet[24:]))
	h.readTransport(packet[40:])
	if h.isUDPTo(PortDHCPv6Server, PortDHCPv6Client) {
		h.Kind = DHCPv6
		return
	}
	if h.Protocol != ProtocolICMPv6 || len(h.Payload) == 0 || h.Payload[0] < RouterSolicitation || h.Payload[0] > Redirect {
		return
	}
	h.Kind = NeighborDiscovery
	h.Operation = int(h.Payload[0])
	if h.Operation >= NeighborSolicitation && len(h.Payload) >= 24 {
		h.Target = netip.AddrFrom16([16]byte(h.Payload[8:]))
	}
}

func (h *Headers) readTransport(segment []byte) {
	h.Payload = segment
	if len(segment) < 8 || h.Protocol != ProtocolTCP && h.Protocol != ProtocolUDP {
		return
	}
	h.FromPort = binary.BigEndian.Uint16(segment)
	h.ToPort = binary.BigEndian.Uint16(segment[2:])
	if h.Protocol == ProtocolUDP {
		length := int(binary.BigEndian.Uint16(segment[4:]))
		h.Payload = segment[8:min(max(length, 8), len(segment))]
	}
}

func (h *Headers) isUDPTo(serverPort, clientPort uint16) bool {
	return h.Protocol == ProtocolUDP && (h.ToPort == serverPort || h.ToPort == clientPort)
}
