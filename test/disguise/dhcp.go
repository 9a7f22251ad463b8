// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package disguise

import (
	"net"
	"slices"
)

// Types of DHCP messages.
const (
	discover     = 1
	request      = 3
	ack          = 5
	release      = 7
	inform       = 8
	solicit      = 1
	relayForward = 12
	relayReply   = 13
)

// dhcpMessage has the fields of a DHCPv4 message that the guards check. The addresses are given by their last byte.
type dhcpMessage struct {
	isReply        bool
	yiaddr, giaddr byte
	chaddr         net.HardwareAddr
	// types are the values of option 53, which can occur more than once.
	types []byte
	// clientID is option 61, which follows the types.
	clientID []byte
}

var otherMAC = net.HardwareAddr{2, 0xff, 0, 0, 0, 0x63}

// FromClient returns messages to DHCP servers as clients send them.
func (b *Builder) FromClient(p Path) []Datagram {
	if p.From.Is6() {
		return []Datagram{b.dhcp6(p, "SOLICIT", solicit)}
	}
	return []Datagram{
		b.dhcp4(p, "DISCOVER", dhcpMessage{chaddr: p.FromMAC, types: []byte{discover}}),
		b.dhcp4(p, "INFORM", dhcpMessage{chaddr: p.FromMAC, types: []byte{inform}}),
		b.dhcp4(p, "BOOTP request", dhcpMessage{chaddr: p.FromMAC}),
		b.dhcp4(p, "REQUEST with yiaddr", dhcpMessage{chaddr: p.FromMAC, yiaddr: 20, types: []byte{request}}),
	}
}

// FromNode returns a message to DHCP servers as the node sends it for a pod: with the pod's own identifier first.
func (b *Builder) FromNode(p Path) []Datagram {
	if p.From.Is6() {
		message := slices.Concat([]byte{solicit, 0, 0, 0}, []byte{0, 1, 0, 10, 0, 3, 0, 1}, p.FromMAC)
		return []Datagram{{"SOLICIT with the own DUID", [][]byte{ipv6(p, udp, b.udpWith(p, 547, message))}}}
	}
	return []Datagram{b.dhcp4(p, "DISCOVER with the own identifier", dhcpMessage{chaddr: p.FromMAC, types: []byte{discover}, clientID: append([]byte{1}, p.FromMAC...)})}
}

// TooLong returns a client's DHCPv4 message whose IP header claims more bytes than the frame has. Raw sockets receive it all the same.
func (b *Builder) TooLong(p Path) []Datagram {
	if p.From.Is6() {
		return nil
	}
	message := b.dhcp4(p, "RELEASE with a wrong length", dhcpMessage{chaddr: p.FromMAC, types: []byte{release}})
	setTotalLength(message, 1000)
	return []Datagram{message}
}

// setTotalLength changes the length in the IPv4 header of an unfragmented datagram.
func setTotalLength(d Datagram, length uint16) {
	header := d.Frames[0][14:][:20]
	copy(header[2:], be(length))
	copy(header[10:], be(0))
	copy(header[10:], checksum(header))
}

// FromRelay returns messages that servers and relay agents send to each other.
func (b *Builder) FromRelay(p Path) []Datagram {
	if p.From.Is6() {
		behindOptions := ipv6(p, destination, chain(2, udp, b.udpWith(p, 547, []byte{relayReply, 0})))
		return []Datagram{
			b.dhcp6(p, "RELAY-FORW", relayForward),
			b.dhcp6(p, "RELAY-REPL", relayReply),
			{"RELAY-REPL behind options", [][]byte{behindOptions}},
		}
	}
	return []Datagram{
		b.dhcp4(p, "ACK to a relay agent", dhcpMessage{isReply: true, chaddr: otherMAC, yiaddr: 20, giaddr: 1, types: []byte{ack}}),
		b.dhcp4(p, "ACK for the sender", dhcpMessage{isReply: true, chaddr: p.FromMAC, types: []byte{ack}}),
		b.dhcp4(p, "relayed REQUEST", dhcpMessage{chaddr: otherMAC, giaddr: 1, types: []byte{request}}),
		b.dhcp4(p, "REQUEST with giaddr", dhcpMessage{chaddr: p.FromMAC, giaddr: 1, types: []byte{request}}),
	}
}

// Forged returns messages to DHCP servers that invite an echo, speak for another client, or hide their fields.
func (b *Builder) Forged(p Path) []Datagram {
	if p.From.Is6() {
		return slices.Concat(b.Ordinary(p, 547), b.Unusual(p, 547))
	}
	echo := dhcpMessage{chaddr: p.FromMAC, yiaddr: 20, types: []byte{inform}}
	short := b.dhcp4(p, "INFORM in the frame's padding", echo)
	setTotalLength(short, 20+8)
	messages := []Datagram{
		b.dhcp4(p, "INFORM with yiaddr", echo),
		short,
		{"INFORM behind options", [][]byte{b.ipv4(p, []byte{1, 1, 1, 1}, 0, b.udpWith(p, 67, echo.bytes()))}},
		b.dhcp4(p, "INFORM that is also a REQUEST", dhcpMessage{chaddr: p.FromMAC, yiaddr: 20, types: []byte{inform, request}}),
		b.dhcp4(p, "relayed INFORM with yiaddr", dhcpMessage{chaddr: p.FromMAC, yiaddr: 20, giaddr: 1, types: []byte{inform}}),
		b.dhcp4(p, "INFORM for another client", dhcpMessage{chaddr: otherMAC, types: []byte{inform}}),
		b.dhcp4(p, "REQUEST for another client", dhcpMessage{chaddr: otherMAC, types: []byte{request}}),
		b.dhcp4(p, "RELEASE for another client", dhcpMessage{chaddr: otherMAC, types: []byte{release}}),
	}
	return slices.Concat(messages, b.Ordinary(p, 67), b.Unusual(p, 67))
}

func (b *Builder) dhcp4(p Path, name string, m dhcpMessage) Datagram {
	return Datagram{name, [][]byte{b.ipv4(p, nil, 0, b.udpWith(p, 67, m.bytes()))}}
}

func (b *Builder) dhcp6(p Path, name string, kind byte) Datagram {
	return Datagram{name, [][]byte{ipv6(p, udp, b.udpWith(p, 547, []byte{kind, 0}))}}
}

// udpWith returns a UDP datagram whose data begins with start, which has an even length.
func (b *Builder) udpWith(p Path, port uint16, start []byte) []byte {
	datagram := b.udp(p, port, len(start)+32)
	copy(datagram[8:], start)
	copy(datagram[6:], be(0))
	copy(datagram[6:], transportChecksum(p, udp, datagram))
	return datagram
}

func (m dhcpMessage) bytes() []byte {
	message := make([]byte, 260)
	copy(message, []byte{1, 1, 6})
	if m.isReply {
		message[0] = 2
	}
	for offset, host := range map[int]byte{16: m.yiaddr, 24: m.giaddr} {
		if host != 0 {
			copy(message[offset:], []byte{192, 0, 2, host})
		}
	}
	copy(message[28:], m.chaddr)
	options := []byte{99, 130, 83, 99}
	for _, kind := range m.types {
		options = append(options, 53, 1, kind)
	}
	if m.clientID != nil {
		options = slices.Concat(options, []byte{61, byte(len(m.clientID))}, m.clientID)
	}
	copy(message[236:], append(options, 255))
	return message
}
