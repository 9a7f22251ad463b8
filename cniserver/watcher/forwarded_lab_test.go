// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package watcher

import (
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// TestForwardedPacketsLab floods a port from ever new sources. That causes one report, and hides none of the guest's DHCP.
func TestForwardedPacketsLab(t *testing.T) {
	n := newNetwork(t).watch()
	n.serve()
	guest, mac := n.guest(1)
	sources := func() []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")} }
	if err := n.watcher.Watch(Port{Key: guest, Interface: near(guest), MAC: mac, Sources: sources}); err != nil {
		t.Fatal(err)
	}
	wire := n.wire(guest, "eth0")
	n.client(guest)
	source := addr("10.0.0.0")
	n.await("an ACK and a forwarded packet", func() bool {
		for range 200 {
			source = source.Next()
			for _, from := range []netip.Addr{addr("192.0.2.9"), source} {
				send(t, wire, ether.Encapsulate(mac, serverMAC(), from, addr("192.0.2.1"), unix.IPPROTO_TCP, 1, make([]byte, 20)))
			}
		}
		return len(of[Ack](n, guest)) > 0 && len(of[Forwarded](n, guest)) > 0
	})
	if got := of[Forwarded](n, guest); len(got) != 1 || !netip.MustParsePrefix("10.0.0.0/8").Contains(got[0].Source) {
		t.Errorf("reported %v, want one source of the flood", got)
	}
	if got := of[Overrun](n, guest); len(got) > 0 {
		t.Errorf("the flood has caused %v", got)
	}
}
