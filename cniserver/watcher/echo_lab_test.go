// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package watcher

import (
	"net"
	"slices"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// TestFloodHidesNoInformLab checks that a guest is suspect after messages were lost to its rate limit.
func TestFloodHidesNoInformLab(t *testing.T) {
	n := newNetwork(t).watch()
	guest, mac := n.guest(1)
	inside, outside := n.wire(guest, "eth0"), n.wire("", near(guest))
	request := udp(mac, 68, 67, message(dhcpv4.OpcodeBootRequest, dhcpv4.MessageTypeRequest, 7, client(mac)))
	echo := fromServer(dhcpv4.MessageTypeAck, 7, client(mac), func(m *dhcpv4.DHCPv4) { m.ClientIPAddr = net.IP{192, 0, 2, 10} })
	n.await("an overrun", func() bool {
		for range quotaBurst + 10 {
			send(t, inside, request)
		}
		return len(of[Overrun](n, guest)) > 0
	})
	n.await("the ACK", func() bool {
		send(t, inside, request)
		send(t, outside, echo)
		return len(of[UnprovenAck](n, guest)) > 0
	})
	if acks := of[UnprovenAck](n, guest); slices.ContainsFunc(acks, func(a UnprovenAck) bool { return !a.Suspect }) {
		t.Errorf("the guest is not suspect: %+v", acks)
	}
}
