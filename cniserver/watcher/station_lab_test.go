//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// TestStationsShareSocketLab checks that each station sees only its own frames, and has a rate limit of its own.
func TestStationsShareSocketLab(t *testing.T) {
	n := newNetwork(t).watch()
	guest, _ := n.guest(1)
	wire := n.wire(guest, "eth0")
	var macs []net.HardwareAddr
	for i := range byte(stationsPerSocket + 1) {
		mac := net.HardwareAddr{0xfe, 0x57, 0, i % 2, 0, i / 2}
		macs = append(macs, mac)
		if err := n.watcher.Watch(Port{Key: mac.String(), Interface: near(guest), MAC: mac, IsStation: true, IgnoresOtherClients: i == 2}); err != nil {
			t.Fatal(err)
		}
	}
	sockets := map[*portSocket]bool{}
	for _, mac := range macs {
		sockets[n.watcher.taps[mac.String()].socket] = true
	}
	if len(sockets) != 2 {
		t.Errorf("%d stations have %d sockets, want 2", len(macs), len(sockets))
	}
	n.watcher.SetStations(guest, macs)
	if err := n.watcher.taps[guest].socket.changeFilter(func() {}); err != nil {
		t.Errorf("the guest's own filter can't be replaced: %v", err)
	}
	discover := func(mac net.HardwareAddr) {
		send(t, wire, fromNobody(udp(mac, 68, 67, message(dhcpv4.OpcodeBootRequest, dhcpv4.MessageTypeDiscover, 9, client(mac)))))
	}

	forgotten, flooding, others := macs[0], macs[1], macs[2:]
	n.watcher.Forget(forgotten.String())
	discover(forgotten)
	for range 2 * quotaBurst {
		discover(flooding)
	}
	for _, mac := range others {
		discover(mac)
		n.await("DISCOVER", func() bool { return len(of[Discover](n, mac.String())) > 0 })
	}
	n.run("ip", "link", "delete", near(guest))
	for _, mac := range others {
		n.await("the end of the interface", func() bool { return len(of[Gone](n, mac.String())) > 0 })
		if seen := of[Discover](n, mac.String()); len(seen) != 1 {
			t.Errorf("station %s has seen %d DISCOVERs, want 1", mac, len(seen))
		}
	}
	n.plug(1) // for the cleanup
	if seen := n.all(forgotten.String()); len(seen) > 0 {
		t.Errorf("a forgotten station has seen %v", seen)
	}
}
