// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// examples has frames by the ends of their descriptions.
func examples(t testing.TB) map[string][]byte {
	client := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	server := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	ip := netip.MustParseAddr("192.0.2.1")
	ip6 := netip.MustParseAddr("2001:db8::")
	udp := func(host netip.Addr, port uint16, payload []byte) []byte {
		return ether.UDPFrame(server, ether.Broadcast(), netip.AddrPortFrom(host, 67), netip.AddrPortFrom(host.Next(), port), payload)
	}
	packet := func(host netip.Addr, protocol byte, payload []byte) []byte {
		return ether.Encapsulate(server, client, host, host.Next(), protocol, 255, payload)
	}
	dhcp := func(kind dhcpv4.MessageType, more ...dhcpv4.Modifier) []byte {
		m, err := dhcpv4.New(append(more, dhcpv4.WithMessageType(kind), dhcpv4.WithHwAddr(client), dhcpv4.WithTransactionID([4]byte{3: 1}))...)
		if err != nil {
			t.Fatal(err)
		}
		return udp(ip, 68, m.ToBytes())
	}
	reply := &dhcpv6.Message{MessageType: dhcpv6.MessageTypeReply}
	dhcpv6.WithIANA(dhcpv6.OptIAAddress{IPv6Addr: ip6.Next().AsSlice()})(reply)
	reply.AddOption(&dhcpv6.OptStatusCode{StatusCode: iana.StatusNotOnLink, StatusMessage: "moved"})
	advertisement := slices.Concat([]byte{134, 5: 0x80, 7: 30, 15: 0}, []byte{3, 4, 64, 0xc0, 15: 0}, ip6.AsSlice())
	return map[string][]byte{
		"OFFER 192.0.2.1, xid 0x00000001, client 02:00:00:00:00:01, lease 2m0s": dhcp(dhcpv4.MessageTypeOffer, dhcpv4.WithYourIP(ip.AsSlice()), dhcpv4.WithLeaseTime(120)),

		`, message "\x1b[2J\n\"ACK"`: dhcp(dhcpv4.MessageTypeNak, dhcpv4.WithOption(dhcpv4.OptMessage("\x1b[2J\n\"ACK"))),

		`REPLY 2001:db8::1, xid 0x000000, status NotOnLink, message "moved"`: udp(ip6, 546, reply.ToBytes()),
		"DHCP from 192.0.2.1 that can't be decoded, xid 0x00000000":          udp(ip, 68, []byte{2}),
		"vlan 7 ARP request for 192.0.2.2 from 192.0.2.1":                    ether.WithVLANTag(ether.ARPRequest(client, ip, ip.Next()), 7),
		"ARP probe for 192.0.2.1":                                            ether.ARPRequest(client, netip.IPv4Unspecified(), ip),
		"ARP reply: 192.0.2.1 is at 02:00:00:00:00:02":                       ether.ARPFrame(2, client, server, ip, client, ip.Next()),
		"duplicate address detection for 2001:db8::1":                        ether.SolicitationFrame(client, netip.IPv6Unspecified(), ip6.Next()),
		"lifetime 30s, managed, prefix 2001:db8::/64 for SLAAC":              packet(ip6, 58, advertisement),
		"TCP 192.0.2.1:80 > 192.0.2.2:99 [SYN,ACK], length 54":               packet(ip, 6, []byte{1: 80, 3: 99, 13: 0x12, 19: 0}),
		"ICMP 192.0.2.1 > 192.0.2.2 EchoRequest, length 42":                  packet(ip, 1, []byte{8, 7: 0}),
	}
}

func TestDescribe(t *testing.T) {
	for want, data := range examples(t) {
		if got := Describe(capture.Frame{Data: data, Length: len(data)}); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
		for n := range data {
			checkIsPlain(t, data[:n:n])
		}
	}
}

func FuzzDescribe(f *testing.F) {
	for _, data := range examples(f) {
		f.Add(data)
	}
	f.Fuzz(checkIsPlain)
}

func checkIsPlain(t *testing.T, data []byte) {
	if got := Describe(capture.Frame{Data: data, Length: len(data)}); got == "" || got != plaintext.Line(got) {
		t.Errorf("%x is described as %q", data, got)
	}
}
