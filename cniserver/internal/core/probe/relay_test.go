// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"net"
	"net/netip"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

func TestParseRelayed(t *testing.T) {
	client := net.HardwareAddr{2, 0, 0, 0, 0, 7}
	want := evidence.RelayedMessage{
		Client: client.String(), IsReply: true, From: netip.MustParseAddrPort("10.2.0.2:67"), To: netip.MustParseAddrPort("10.50.2.1:67"),
		Relay: netip.MustParseAddr("10.50.2.1"), Server: netip.MustParseAddr("172.17.0.2"), Offer: netip.MustParsePrefix("10.50.3.7/24"),
	}
	offer, err := dhcpv4.New(dhcpv4.WithHwAddr(client), dhcpv4.WithMessageType(dhcpv4.MessageTypeOffer), dhcpv4.WithGatewayIP(want.Relay.AsSlice()),
		dhcpv4.WithYourIP(want.Offer.Addr().AsSlice()), dhcpv4.WithNetmask(net.CIDRMask(24, 32)), dhcpv4.WithOption(dhcpv4.OptServerIdentifier(want.Server.AsSlice())))
	if err != nil {
		t.Fatal(err)
	}
	offer.OpCode = dhcpv4.OpcodeBootReply
	frame := ether.UDPFrame(client, client, want.From, want.To, offer.ToBytes())
	if got, ok := parseRelayed(frame); !ok || got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for size := range 200 {
		if got, ok := parseRelayed(frame[:size]); ok {
			t.Errorf("%d bytes give %+v", size, got)
		}
	}
	frame[ether.HeaderLen+6] = 0x20 // more fragments
	if got, ok := parseRelayed(frame[:200]); !ok || !got.IsFragmented || got.Client != want.Client {
		t.Errorf("a first fragment gives %+v", got)
	}
	frame[ether.HeaderLen+7] = 1
	if got, ok := parseRelayed(frame); ok {
		t.Errorf("a later fragment gives %+v", got)
	}
}

func TestUDPFilter(t *testing.T) {
	filter, err := bpf.NewVM(udpFilter(67, 68))
	if err != nil {
		t.Fatal(err)
	}
	host := netip.MustParseAddr("192.0.2.1")
	for port, want := range map[uint16]bool{66: false, 67: true, 68: true, 69: false} {
		for _, vlan := range []int{0, 7} {
			frame := ether.UDPFrame(ether.Broadcast(), ether.Broadcast(), netip.AddrPortFrom(host, 67), netip.AddrPortFrom(host, port), nil)
			if size, err := filter.Run(ether.WithVLANTag(frame, vlan)); err != nil || (size > 0) != want {
				t.Errorf("port %d on VLAN %d: got %d (%v), want it to pass: %t", port, vlan, size, err, want)
			}
		}
	}
}
