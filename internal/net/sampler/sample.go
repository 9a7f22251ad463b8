// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	macLen = 6
	// These are offsets in a frame.
	sourceMAC      = 6
	etherType      = 12
	arpSenderMAC   = ether.HeaderLen + 8
	arpSender      = ether.HeaderLen + 14
	arpTarget      = ether.HeaderLen + 24
	ipv4Protocol   = ether.HeaderLen + 9
	ipv4Source     = ether.HeaderLen + 12
	ipv4Payload    = ether.HeaderLen + 20 // without options
	ipv6Length     = ether.HeaderLen + 4
	ipv6Next       = ether.HeaderLen + 6
	ipv6Source     = ether.HeaderLen + 8
	ipv6Payload    = ether.HeaderLen + 40
	neighborTarget = ipv6Payload + 8
	neighborOption = neighborTarget + net.IPv6len // the first one
	neighborMAC    = neighborOption + 2
	// sampleSize is how much of a frame the filter keeps.
	sampleSize = neighborMAC + macLen

	// These are the ICMPv6 types of neighbor discovery (RFC 4861).
	neighborSolicit, neighborAdvert = 135, 136
	// tcpFlags is the offset of the flags in a TCP header, and finOrRST selects two of them.
	tcpFlags, finOrRST = 13, 0x05
	// vlanIDMask selects the VLAN ID of a tag, and untagged stands for the ID of a frame without one.
	vlanIDMask, untagged = 0xfff, -1
)

// These are the values of Sample.Protocol by which callers decide.
const (
	ARP           = "ARP"
	DHCP          = "DHCP"
	IGMP          = "IGMP"
	TCPEnd        = "TCP FIN or RST"
	RARP          = "RARP"
	LLTD          = "LLTD"
	Loopback      = "Ethernet loopback"
	Solicitation  = "neighbor solicitation"
	Advertisement = "neighbor advertisement"
)

// linkLayerOptions has, for each type of neighbor discovery, the type and length of the option that names the sender's MAC address.
var linkLayerOptions = map[byte][]byte{neighborSolicit: {1, 1}, neighborAdvert: {2, 1}}

var etherTypes = map[uint16]string{unix.ETH_P_RARP: RARP, unix.ETH_P_LOOPBACK: Loopback, 0x88d9: LLTD}

var ipProtocols = map[byte]string{
	unix.IPPROTO_ICMP: "ICMP", unix.IPPROTO_IGMP: IGMP, unix.IPPROTO_TCP: "TCP", unix.IPPROTO_UDP: "UDP", unix.IPPROTO_ICMPV6: "ICMPv6", 112: "VRRP",
}

// Sample describes a frame. It never has any payload.
type Sample struct {
	SourceMAC, DestinationMAC string
	Tagged                    bool
	VLAN                      int
	Protocol                  string
	// Source and Destination are the zero Addr unless the frame is IP or ARP. The source of a neighbor advertisement is the
	// address that it advertises.
	Source, Destination netip.Addr
	// ARPSenderMAC is the MAC address that ARP or neighbor discovery names as its sender, if that is not SourceMAC.
	ARPSenderMAC string
}

// ClaimsSource reports whether the frame says that its source is the sender's own address, which a router's packets don't.
func (s Sample) ClaimsSource() bool {
	return s.Protocol == ARP || s.Protocol == Solicitation || s.Protocol == Advertisement || s.Protocol == DHCP
}

// sender holds the parts of a frame that decide whether it is allowed.
type sender struct {
	vlan int
	// header holds the bytes of the source MAC address and the EtherType, and address the bytes at addressOffset.
	header, address string
	addressOffset   uint32
}

// parse describes a frame that has at least an Ethernet header. The kernel has removed its VLAN tag.
func parse(frame []byte, vlan int) (Sample, sender) {
	mac := func(offset int) string { return net.HardwareAddr(frame[offset:][:macLen]).String() }
	s := Sample{SourceMAC: mac(sourceMAC), DestinationMAC: mac(0), Tagged: vlan != untagged, VLAN: max(vlan, 0)}
	var offset, length uint32
	switch kind := ether.Type(frame); {
	case kind == unix.ETH_P_ARP && len(frame) >= arpTarget+net.IPv4len:
		offset, length = arpSenderMAC, macLen+net.IPv4len
		s.Protocol = ARP
		s.Source = netip.AddrFrom4([4]byte(frame[arpSender:]))
		s.Destination = netip.AddrFrom4([4]byte(frame[arpTarget:]))
		if named := mac(arpSenderMAC); named != s.SourceMAC {
			s.ARPSenderMAC = named
		}
	case kind == unix.ETH_P_IP && len(frame) >= ipv4Payload:
		offset, length = ipv4Source, net.IPv4len
		s.Protocol = protocolName(frame[ipv4Protocol], frame[ipv4Payload:])
		s.Source = netip.AddrFrom4([4]byte(frame[offset:]))
		s.Destination = netip.AddrFrom4([4]byte(frame[ipv4Source+net.IPv4len:]))
	case kind == unix.ETH_P_IPV6 && len(frame) >= ipv6Payload:
		offset, length = ipv6Source, net.IPv6len
		s.Protocol = protocolName(frame[ipv6Next], frame[ipv6Payload:])
		if s.Protocol == Advertisement && len(frame) >= neighborTarget+net.IPv6len {
			offset = neighborTarget
		}
		s.Source = netip.AddrFrom16([16]byte(frame[offset:]))
		s.Destination = ether.Destination6(frame)
		if hasLinkLayerOption(frame) && mac(neighborMAC) != s.SourceMAC {
			s.ARPSenderMAC = mac(neighborMAC)
		}
	default:
		s.Protocol = cmp.Or(etherTypes[kind], fmt.Sprintf("EtherType %#04x", kind))
	}
	return s, sender{vlan: vlan, header: string(frame[sourceMAC:ether.HeaderLen]), address: string(frame[offset:][:length]), addressOffset: offset}
}

// hasLinkLayerOption reports whether an IPv6 frame is neighbor discovery whose first option names the sender's MAC address.
// As in OVN, an address of zeros counts as none.
func hasLinkLayerOption(frame []byte) bool {
	if len(frame) < neighborMAC+macLen || frame[ipv6Next] != unix.IPPROTO_ICMPV6 {
		return false
	}
	isZero := [macLen]byte(frame[neighborMAC:]) == [macLen]byte{}
	return !isZero && bytes.Equal(frame[neighborOption:neighborMAC], linkLayerOptions[frame[ipv6Payload]])
}

// protocolName names what an IP packet carries. header is the start of that.
func protocolName(protocol byte, header []byte) string {
	isServerPort := func(offset int) bool { return binary.BigEndian.Uint16(header[offset:]) == dhcpv4.ServerPort }
	switch {
	case len(header) < 4:
	case protocol == unix.IPPROTO_TCP && len(header) > tcpFlags && header[tcpFlags]&finOrRST != 0:
		return TCPEnd
	case protocol == unix.IPPROTO_UDP && (isServerPort(0) || isServerPort(2)):
		return DHCP
	case protocol == unix.IPPROTO_ICMPV6 && header[0] == neighborSolicit:
		return Solicitation
	case protocol == unix.IPPROTO_ICMPV6 && header[0] == neighborAdvert:
		return Advertisement
	}
	return cmp.Or(ipProtocols[protocol], fmt.Sprint("IP protocol ", protocol))
}
