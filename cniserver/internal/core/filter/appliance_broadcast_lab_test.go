//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/binary"
	"net"
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestBroadcastReplyRules sends DHCP messages without the broadcast flag, and compares all bytes of what arrives.
func TestBroadcastReplyRules(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC = "02:00:00:00:00:01"
	granted := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Stations: 1}}
	appliance := &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: granted}}
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	for name, c := range map[string]struct {
		static            *podnet.Static
		ciaddr            net.IP
		checksum, flagged bool
	}{
		"with a checksum":    {appliance, net.IPv4zero, true, true},
		"without a checksum": {appliance, net.IPv4zero, false, true},
		"with an address":    {appliance, net.IPv4(192, 0, 2, 1), true, false},
		"without privileges": {nil, net.IPv4zero, true, false},
	} {
		a.Static = c.static
		if err := replaceChain("net1", "net1", nftables.ChainHookEgress, leaseIndependentFilterRules(a)); err != nil {
			t.Fatal(err)
		}
		m, err := dhcpv4.NewDiscovery(a.HardwareAddr(), dhcpv4.WithClientIP(c.ciaddr), dhcpv4.WithBroadcast(false))
		if err != nil {
			t.Fatal(err)
		}
		frame := broadcastFrameOf(m, c.checksum)
		if _, err := pod.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if c.flagged {
			m.SetBroadcast()
		}
		t.Logf("waiting for the message %s", name)
		awaitDestination(t, node, broadcastFrameOf(m, c.checksum))
	}
}

// broadcastFrameOf returns a frame with a client's message, with or without a UDP checksum.
func broadcastFrameOf(m *dhcpv4.DHCPv4, withChecksum bool) []byte {
	payload := m.ToBytes()
	addrs, length := []byte{0, 0, 0, 0, 255, 255, 255, 255}, bigEndian(uint16(8+len(payload)))
	datagram := slices.Concat([]byte{0, 68, 0, 67}, length, []byte{0, 0}, payload)
	if withChecksum {
		var sum uint32
		for word := range slices.Chunk(slices.Concat(addrs, []byte{0, unix.IPPROTO_UDP}, length, datagram, make([]byte, len(datagram)%2)), 2) {
			sum += uint32(binary.BigEndian.Uint16(word))
		}
		binary.BigEndian.PutUint16(datagram[udpChecksumOffset:], ^uint16(sum%0xffff))
	}
	return slices.Concat([]byte{255, 255, 255, 255, 255, 255}, m.ClientHWAddr, []byte{8, 0, 0x45, 0}, bigEndian(uint16(20+len(datagram))),
		[]byte{0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}, addrs, datagram)
}
