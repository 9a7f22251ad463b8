// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"net"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

func FuzzFrames(f *testing.F) {
	gateway := netip.MustParseAddr("192.0.2.1")
	ownMAC := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	f.Add(ether.WithVLANTag(ether.ARPRequest(ownMAC, gateway.Next(), gateway), 7))
	f.Add(echoRequest(ownMAC, ownMAC, gateway.Next(), gateway, 1, SmallPacket))
	f.Fuzz(func(t *testing.T, frame []byte) {
		packet, isARP := parseARP(frame)
		if isARP && (packet.VLAN > ether.VLANIDMask || !packet.Sender.Is4() || isEchoReply(frame, 1)) {
			t.Errorf("got %+v", packet)
		}
		if isEchoReply(frame, 1) && isEchoReply(frame, 2) {
			t.Error("a frame answers two requests")
		}
	})
}
