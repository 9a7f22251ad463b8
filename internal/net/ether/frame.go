// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ether

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
)

// Protocol numbers, header lengths and ARP operations.
const (
	TypeIPv4    = 0x0800
	TypeARP     = 0x0806
	ProtocolUDP = 17

	HeaderLen    = 14
	ipv4Len      = 20 // without options
	UDPHeaderLen = 8
	ARPLen       = 28 // Ethernet and IPv4

	arpOpRequest = 1
	ARPOpReply   = 2
)

// Type returns the EtherType of a frame, which must have at least HeaderLen bytes.
func Type(frame []byte) uint16 { return binary.BigEndian.Uint16(frame[12:]) }

// appendEthernetHeader appends an Ethernet header.
func appendEthernetHeader(b []byte, dst, src net.HardwareAddr, etherType uint16) []byte {
	return binary.BigEndian.AppendUint16(append(append(b, dst...), src...), etherType)
}

// Broadcast returns the link-layer address of all stations.
func Broadcast() net.HardwareAddr {
	return net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
}

// UDPFrame builds an Ethernet frame with a UDP datagram.
func UDPFrame(srcHW, dstHW net.HardwareAddr, src, dst netip.AddrPort, payload []byte) []byte {
	be := binary.BigEndian
	b := be.AppendUint16(be.AppendUint16(nil, src.Port()), dst.Port())
	b = append(be.AppendUint16(b, uint16(UDPHeaderLen+len(payload))), 0, 0)
	return IPFrame(srcHW, dstHW, src.Addr(), dst.Addr(), ProtocolUDP, 64, append(b, payload...), 6)
}

// IPFrame builds an Ethernet frame with an IPv4 or IPv6 packet. checksumAt is the offset of the checksum in
// payload. All checksums are complete, because not every datapath can offload them.
func IPFrame(srcHW, dstHW net.HardwareAddr, src, dst netip.Addr, protocol, hops byte, payload []byte, checksumAt int) []byte {
	check := Checksum(protocol, append(src.AsSlice(), dst.AsSlice()...), payload)
	if check == 0 {
		check = 0xffff // 0 means that there is no checksum
	}
	binary.BigEndian.PutUint16(payload[checksumAt:], check)
	return Encapsulate(srcHW, dstHW, src, dst, protocol, hops, payload)
}

// Encapsulate is like IPFrame, but leaves the payload unchanged. It is for a payload that already has its checksum, such
// as an ICMP message for IPv4, whose checksum covers no pseudo-header.
func Encapsulate(srcHW, dstHW net.HardwareAddr, src, dst netip.Addr, protocol, hops byte, payload []byte) []byte {
	be := binary.BigEndian
	addrs := append(src.AsSlice(), dst.AsSlice()...)
	b := make([]byte, 0, HeaderLen+IPv6HeaderLen+len(payload))
	if src.Is6() {
		b = appendEthernetHeader(b, dstHW, srcHW, TypeIPv6)
		b = be.AppendUint16(append(b, 0x60, 0, 0, 0), uint16(len(payload)))
		b = append(append(b, protocol, hops), addrs...)
		return append(b, payload...)
	}
	b = appendEthernetHeader(b, dstHW, srcHW, TypeIPv4)
	// Version 4, five words of header. An atomic datagram (RFC 6864) has id 0, and is not to be fragmented.
	b = be.AppendUint16(append(b, 0x45, 0), uint16(ipv4Len+len(payload)))
	b = append(b, 0, 0, 0x40, 0)
	b = append(append(b, hops, protocol, 0, 0), addrs...)
	be.PutUint16(b[HeaderLen+10:], ^onesComplementSum(0, b[HeaderLen:]))
	return append(b, payload...)
}

// Checksum returns the checksum of a UDP or ICMPv6 message with its pseudo-header (RFC 768; RFC 8200, 8.1). It
// is 0 for an intact message that has its checksum. addrs are the source and destination in the IP header.
func Checksum(protocol byte, addrs, message []byte) uint16 {
	pseudo := uint32(protocol) + uint32(len(message)) + uint32(onesComplementSum(0, addrs))
	return ^onesComplementSum(pseudo, message)
}

// PlainChecksum returns the checksum of a message without a pseudo-header, such as ICMP for IPv4.
func PlainChecksum(message []byte) uint16 { return ^onesComplementSum(0, message) }

// onesComplementSum returns the ones' complement sum of RFC 1071, starting from init.
func onesComplementSum(init uint32, b []byte) uint16 {
	for ; len(b) > 1; b = b[2:] {
		init += uint32(binary.BigEndian.Uint16(b))
	}
	if len(b) == 1 {
		init += uint32(b[0]) << 8
	}
	for init > 0xffff {
		init = init>>16 + init&0xffff
	}
	return uint16(init)
}

// Datagram has the ports and the payload of a UDP datagram, and the sender's IP address.
type Datagram struct {
	Sender   netip.Addr
	From, To uint16
	Payload  []byte
}

// ParseDatagram takes an unfragmented UDP datagram out of an Ethernet frame. It does not verify
// checksums: over a veth the sender's kernel leaves them incomplete, and a NIC has verified them already.
func ParseDatagram(frame []byte) (Datagram, bool) {
	be := binary.BigEndian
	udp, sender, ok := IPPayload(frame, ProtocolUDP)
	if !ok || len(udp) < UDPHeaderLen {
		return Datagram{}, false
	}
	size := int(be.Uint16(udp[4:]))
	if size < UDPHeaderLen || size > len(udp) {
		return Datagram{}, false
	}
	return Datagram{Sender: sender, From: be.Uint16(udp), To: be.Uint16(udp[2:]), Payload: udp[UDPHeaderLen:size]}, true
}

// IPPayload returns the payload and the sender of an IPv4 or IPv6 packet, if the packet
// is complete, and neither a fragment nor one with IPv6 extension headers.
func IPPayload(frame []byte, protocol byte) (payload []byte, sender netip.Addr, ok bool) {
	be := binary.BigEndian
	if len(frame) < HeaderLen+ipv4Len {
		return nil, sender, false
	}
	switch ip := frame[HeaderLen:]; Type(frame) {
	case TypeIPv4:
		header, total := int(ip[0]&0x0f)*4, int(be.Uint16(ip[2:]))
		fragment := be.Uint16(ip[6:])&0x3fff != 0
		if ip[0]>>4 == 4 && ip[9] == protocol && !fragment && header >= ipv4Len && total >= header && total <= len(ip) {
			return ip[header:total], netip.AddrFrom4([4]byte(ip[12:])), true // a short frame is padded, so it may be longer
		}
	case TypeIPv6:
		total := IPv6HeaderLen + int(be.Uint16(ip[4:]))
		if ip[0]>>4 == 6 && ip[6] == protocol && total <= len(ip) {
			return ip[IPv6HeaderLen:total], netip.AddrFrom16([16]byte(ip[8:])), true
		}
	}
	return nil, sender, false
}

// ARPRequest builds an ARP request for target. The sender has the addresses hw and own.
func ARPRequest(hw net.HardwareAddr, own, target netip.Addr) []byte {
	return ARPFrame(arpOpRequest, Broadcast(), hw, own, make(net.HardwareAddr, 6), target)
}

// ARPFrame builds an Ethernet frame to dst with an ARP packet (RFC 826).
func ARPFrame(op uint16, dst, senderHW net.HardwareAddr, sender netip.Addr, targetHW net.HardwareAddr, target netip.Addr) []byte {
	b := make([]byte, 0, HeaderLen+ARPLen)
	b = appendEthernetHeader(b, dst, senderHW, TypeARP)
	b = append(b, 0, 1, 8, 0, 6, 4) // Ethernet, IPv4, and the lengths of their addresses
	b = binary.BigEndian.AppendUint16(b, op)
	b = append(append(b, senderHW...), sender.AsSlice()...)
	return append(append(b, targetHW...), target.AsSlice()...)
}

// ARP is an ARP packet for Ethernet and IPv4 (RFC 826).
type ARP struct {
	IsReply bool
	// SenderMAC refers to the frame's memory.
	SenderMAC      net.HardwareAddr
	Sender, Target netip.Addr
}

// ParseARP takes the ARP packet out of an untagged frame.
func ParseARP(frame []byte) (ARP, bool) {
	if len(frame) < HeaderLen+ARPLen || Type(frame) != TypeARP {
		return ARP{}, false
	}
	body := frame[HeaderLen:]
	if !bytes.HasPrefix(body, []byte{0, 1, 8, 0, 6, 4}) {
		return ARP{}, false
	}
	return ARP{
		IsReply:   binary.BigEndian.Uint16(body[6:]) == ARPOpReply,
		SenderMAC: body[8:14:14],
		Sender:    netip.AddrFrom4([4]byte(body[14:])),
		Target:    netip.AddrFrom4([4]byte(body[24:])),
	}, true
}

// ParseARPReply returns the hardware address that an ARP reply to own gives for target.
func ParseARPReply(frame []byte, own, target netip.Addr) (net.HardwareAddr, bool) {
	arp, ok := ParseARP(frame)
	if !ok || !arp.IsReply || arp.Sender != target || arp.Target != own {
		return nil, false
	}
	hw := net.HardwareAddr(bytes.Clone(arp.SenderMAC))
	return hw, hw[0]&1 == 0 // a group address can't be a station's
}

const (
	// VLANTagLen is the length of a tag of IEEE 802.1Q.
	VLANTagLen = 4
	// VLANIDMask selects the VLAN in the last two bytes of a tag.
	VLANIDMask = 0x0fff

	typeVLAN = 0x8100
)

// WithVLANTag returns a frame with the tag of a VLAN, unless that is 0.
func WithVLANTag(frame []byte, vlan int) []byte {
	if vlan == 0 {
		return frame
	}
	return slices.Concat(frame[:12], binary.BigEndian.AppendUint32(nil, typeVLAN<<16|uint32(vlan)), frame[12:])
}

// CutVLANTag returns a frame without its outer tag, and the tag's VLAN. That is 0 if there is no tag.
func CutVLANTag(frame []byte) (untagged []byte, vlan int) {
	if len(frame) < HeaderLen+VLANTagLen || Type(frame) != typeVLAN {
		return frame, 0
	}
	return slices.Concat(frame[:12], frame[12+VLANTagLen:]), int(binary.BigEndian.Uint16(frame[HeaderLen:]) & VLANIDMask)
}
