// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// testNoAnnouncementForFormerHolder has guests give up a station and adopted addresses while their announcements are pending.
// The two announcements of the addresses that are adopted afterwards enclose the time in which those are due.
func testNoAnnouncementForFormerHolder(a, _ worldNode) {
	host := a.startStationHost("brief", stationMAC(9))
	member := a.startClusterMember("default", a.bothFamilies(40), a.bothFamilies(41))
	leased := host.takeFirst()
	host.giveUp()
	a.timeFailover("there is no holder", member.shared, member.take)
	member.giveUp()
	givenUp := member.shared

	outside := a.openStationIn(a.Lab.PhysNetns(), a.Lab.Phys.Bridge, nil, a.Lab.Phys.Gateway)
	member.shared = a.bothFamilies(42)
	member.take()
	deadline := time.Now().Add(time.Minute)
	for announced := 0; announced < 2*len(member.shared); {
		frame := a.receive(outside, deadline)
		if frame == nil {
			a.t.Fatalf("%v were announced %d times, want twice each", member.shared, announced)
		}
		switch {
		case announces(frame, member.mac, member.shared):
			announced++
		case announced == 0:
		case announces(frame, member.mac, givenUp), announces(frame, host.shared.MAC, leased):
			a.t.Errorf("the node has announced an address that its guest has given up: %x", frame)
		}
	}
	for _, kept := range member.shared {
		a.waitForPing(physicalNetwork, kept.Addr().String())
	}
}

// announces reports whether a frame is the node's announcement of one of the addresses. It may have lost its padding on the way.
func announces(frame []byte, mac net.HardwareAddr, addrs []netip.Prefix) bool {
	return slices.ContainsFunc(addrs, func(addr netip.Prefix) bool {
		return bytes.HasPrefix(ether.AnnouncementFrame(mac, addr.Addr()), frame)
	})
}
