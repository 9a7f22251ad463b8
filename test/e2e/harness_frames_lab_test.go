//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var broadcastIPv4 = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// arpFrame returns an ARP request for target. Its sender fields say that hw has the address claimed.
func arpFrame(to, from, hw net.HardwareAddr, claimed, target netip.Addr) []byte {
	return arpMessage(1, to, from, hw, claimed, target)
}

func arpMessage(op byte, to, from, hw net.HardwareAddr, claimed, target netip.Addr) []byte {
	return slices.Concat(to, from, []byte{0x08, 0x06, 0, 1, 8, 0, 6, 4, 0, op}, hw, claimed.AsSlice(), make([]byte, 6), target.AsSlice())
}

// udpFrame returns a frame with a UDP datagram. text makes it unique.
func udpFrame(to, from net.HardwareAddr, source, target netip.Addr, ports [2]uint16, text string) []byte {
	be := binary.BigEndian
	payload := fmt.Appendf(nil, "%32s", text)
	header := be.AppendUint16([]byte{0x45, 0}, uint16(28+len(payload)))
	header = slices.Concat(header, []byte{0, 0, 0x40, 0, 64, 17, 0, 0}, source.AsSlice(), target.AsSlice())
	be.PutUint16(header[10:], checksum(header))
	datagram := be.AppendUint16(be.AppendUint16(nil, ports[0]), ports[1])
	datagram = append(be.AppendUint16(datagram, uint16(8+len(payload))), 0, 0)
	return slices.Concat(to, from, []byte{0x08, 0}, header, datagram, payload)
}

// offerFrame returns a frame with the addresses and ports of a DHCP server's message. The ACLs look at nothing else.
func offerFrame(to, from net.HardwareAddr, source netip.Addr, text string) []byte {
	return udpFrame(to, from, source, broadcastIPv4, [2]uint16{67, 68}, text)
}

// neighborAdvertisementFrame returns an IPv6 neighbor advertisement (RFC 4861, 4.4), which says that hw has the
// address.
func neighborAdvertisementFrame(from, hw net.HardwareAddr, claimed netip.Addr) []byte {
	return icmp6Frame(from, claimed, slices.Concat([]byte{136, 0, 0, 0, 0x20, 0, 0, 0}, claimed.AsSlice(), []byte{2, 1}, hw))
}

// icmp6Frame returns an ICMPv6 message to all nodes on the link.
func icmp6Frame(from net.HardwareAddr, source netip.Addr, message []byte) []byte {
	all := netip.MustParseAddr("ff02::1")
	pseudo := slices.Concat(source.AsSlice(), all.AsSlice(), []byte{0, 0, 0, byte(len(message)), 0, 0, 0, 58}, message)
	binary.BigEndian.PutUint16(message[2:], checksum(pseudo))
	header := []byte{0x60, 0, 0, 0, 0, byte(len(message)), 58, 255}
	return slices.Concat([]byte{0x33, 0x33, 0, 0, 0, 1}, from, []byte{0x86, 0xdd}, header, source.AsSlice(), all.AsSlice(), message)
}

// udp6Frame returns an IPv6 datagram to all nodes on the link. Only the fields that the ACLs look at are correct.
func udp6Frame(from net.HardwareAddr, text string) []byte {
	payload := fmt.Appendf(nil, "%32s", text)
	header := []byte{0x60, 0, 0, 0, 0, byte(8 + len(payload)), 17, 64}
	source, all := netip.MustParseAddr("fe80::bad"), netip.MustParseAddr("ff02::1")
	datagram := []byte{0, 9, 0, 9, 0, byte(8 + len(payload)), 0, 0}
	return slices.Concat([]byte{0x33, 0x33, 0, 0, 0, 1}, from, []byte{0x86, 0xdd}, header, source.AsSlice(), all.AsSlice(), datagram, payload)
}

// routerAdvertisementFrame returns a router advertisement of a prefix with a lifetime. The router is no default router.
func routerAdvertisementFrame(from net.HardwareAddr, prefix netip.Prefix, seconds byte) []byte {
	return routerAdvertisementWithFlags(from, prefix, seconds, "A")
}

// routerAdvertisementWithFlags is like routerAdvertisementFrame. Of the flags M, O and A, it sets those that flags
// names.
func routerAdvertisementWithFlags(from net.HardwareAddr, prefix netip.Prefix, seconds byte, flags string) []byte {
	flag := func(name string, bit byte) byte { return bit * byte(strings.Count(flags, name)) }
	return icmp6Frame(from, podnet.LinkLocal(from), slices.Concat([]byte{134, 0, 0, 0, 64, flag("M", 0x80) | flag("O", 0x40), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		[]byte{1, 1}, from, []byte{3, 4, byte(prefix.Bits()), 0x80 | flag("A", 0x40), 0, 0, 0, seconds, 0, 0, 0, seconds, 0, 0, 0, 0}, prefix.Addr().AsSlice()))
}

// dhcp6Frame returns an IPv6 datagram with these UDP ports to all nodes on the link.
func dhcp6Frame(from net.HardwareAddr, source netip.Addr, ports [2]uint16, text string) []byte {
	frame := udp6Frame(from, text)
	copy(frame[22:], source.AsSlice())
	frame[54], frame[55], frame[56], frame[57] = byte(ports[0]>>8), byte(ports[0]), byte(ports[1]>>8), byte(ports[1])
	return frame
}

// checksum returns the Internet checksum (RFC 1071).
func checksum(data []byte) uint16 {
	var sum uint32
	for i := 0; i < len(data); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(data[i:]))
	}
	for sum>>16 > 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

var broadcast = bytes.Repeat([]byte{0xff}, 6)

// packet returns a frame with a UDP datagram, or with a SYN that opens a TCP connection.
func (s *station) packet(to *station, f flow) []byte {
	source, target := s.addr.As4(), to.addr.As4()
	ports := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, f.source), f.target)
	var segment []byte
	if f.protocol == unix.IPPROTO_UDP {
		segment = slices.Concat(ports, []byte{0, 12, 0, 0}, []byte("test"))
	} else {
		segment = slices.Concat(ports, []byte{0, 0, 0, 1, 0, 0, 0, 0, 5 << 4, 2, 0xff, 0xff, 0, 0, 0, 0}) // SYN
		pseudo := slices.Concat(source[:], target[:], []byte{0, f.protocol, 0, byte(len(segment))})
		binary.BigEndian.PutUint16(segment[16:], checksum(append(pseudo, segment...)))
	}
	header := slices.Concat([]byte{0x45, 0, 0, byte(20 + len(segment)), 0, 0, 0x40, 0, 64, f.protocol, 0, 0}, source[:], target[:])
	binary.BigEndian.PutUint16(header[10:], checksum(header))
	return slices.Concat(to.mac, s.mac, []byte{0x08, 0x00}, header, segment)
}

// arpRequest returns an ARP request for an address.
func (s *station) arpRequest(target netip.Addr) []byte {
	source, t := s.addr.As4(), target.As4()
	return slices.Concat(broadcast, s.mac, []byte{0x08, 0x06, 0, 1, 8, 0, 6, 4, 0, 1}, s.mac, source[:], make([]byte, 6), t[:])
}

// isPacket reports whether a frame is an IPv4 packet of a flow.
func isPacket(frame []byte, from, to netip.Addr, f flow) bool {
	if len(frame) < 38 || frame[12] != 0x08 || frame[13] != 0x00 || frame[14] != 0x45 || frame[23] != f.protocol {
		return false
	}
	source, target := from.As4(), to.As4()
	return bytes.Equal(frame[26:30], source[:]) && bytes.Equal(frame[30:34], target[:]) &&
		binary.BigEndian.Uint16(frame[34:]) == f.source && binary.BigEndian.Uint16(frame[36:]) == f.target
}

// asFirstFragment turns a datagram into the first fragment of a longer one.
func asFirstFragment(frame []byte) []byte {
	frame[20], frame[24], frame[25] = 0x20, 0, 0
	binary.BigEndian.PutUint16(frame[24:], checksum(frame[14:34]))
	return frame
}

// discoverFrame returns a client's DHCPDISCOVER.
func (w *world) discoverFrame(mac net.HardwareAddr) []byte {
	w.t.Helper()
	m, err := dhcpv4.NewDiscovery(mac)
	w.must(err)
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	return ether.UDPFrame(mac, broadcast, from, netip.AddrPortFrom(broadcastIPv4, dhcpv4.ServerPort), []byte(withOwnClientID(m)))
}

// withOwnClientID encodes a message with the default identifier of its chaddr, in the only form that the node accepts from a pod.
func withOwnClientID(m *dhcpv4.DHCPv4) string {
	own := *m
	own.Options = maps.Clone(m.Options)
	own.UpdateOption(dhcpv4.OptClientIdentifier(append([]byte{1}, m.ClientHWAddr...)))
	return string(dhcpwire.Encode(&own))
}

// clientFrame returns a broadcast DHCP message from a MAC address, for the client chaddr. text makes it unique.
func (w *world) clientFrame(from, chaddr net.HardwareAddr, kind dhcpv4.MessageType, text string) []byte {
	w.t.Helper()
	m, err := dhcpv4.New(dhcpv4.WithHwAddr(chaddr), dhcpv4.WithMessageType(kind))
	w.must(err)
	return udpFrame(broadcast, from, netip.IPv4Unspecified(), broadcastIPv4, [2]uint16{68, 67}, fmt.Sprintf("%s%32s", withOwnClientID(m), text))
}

var discardPorts = [2]uint16{9, 9}

// withVLANTag returns the frame with an additional VLAN tag.
func withVLANTag(frame []byte, vlan byte) []byte {
	return slices.Concat(frame[:12], []byte{0x81, 0, 0, vlan}, frame[12:])
}
