//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestStationRules sends DHCP messages whose chaddr differs from their sender's MAC address in one byte. It installs the
// rules anew for each, as a repair does.
func TestStationRules(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC = "02:00:00:00:00:01"
	granted := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Stations: 1}}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: granted}}
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	broadcast, station := net.HardwareAddr{255, 255, 255, 255, 255, 255}, net.HardwareAddr{2, 0, 0x7f, 0x80, 0xfe, 0xff}
	for differing := -1; differing < len(station); differing++ {
		if err := replaceChain("net1", "net1", nftables.ChainHookEgress, leaseIndependentFilterRules(a)); err != nil {
			t.Fatal(err)
		}
		chaddr := slices.Clone(station)
		if differing >= 0 {
			chaddr[differing] ^= 4
		}
		m, err := dhcpv4.NewDiscovery(chaddr, dhcpv4.WithBroadcast(true)) // so that it arrives unchanged
		if err != nil {
			t.Fatal(err)
		}
		payload := m.ToBytes()
		frame := slices.Concat(broadcast, station, []byte{8, 0, 0x45, 0}, bigEndian(uint16(28+len(payload))),
			[]byte{0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}, netip.IPv4Unspecified().AsSlice(), broadcast[:4],
			[]byte{0, 68, 0, 67}, bigEndian(uint16(8+len(payload))), []byte{0, 0}, payload)
		_, err = pod.WriteTo(frame, &packet.Addr{HardwareAddr: broadcast})
		if dropped := errors.Is(err, unix.ENOBUFS); dropped != (differing >= 0) {
			t.Errorf("a message from %s for %s is sent with the error %v", station, chaddr, err)
		}
		if err == nil && awaitDestination(t, node, frame) == nil {
			t.Errorf("a message for %s doesn't arrive", chaddr)
		}
	}
}

// TestStationGetsGuestsEndedLease has the server give a station the address that the node has lost for its guest.
// Until then no MAC address may use it, although port security may still allow it.
func TestStationGetsGuestsEndedLease(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC = "02:00:00:00:00:01"
	granted := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Stations: 1}}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: granted}}
	ended := netip.MustParseAddr("192.0.2.7")
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	gateway, station := net.HardwareAddr{2, 0, 0, 0, 0, 2}, net.HardwareAddr{2, 0, 0, 0, 0, 3}
	for _, open := range []bool{false, true} {
		a.Adoption = &podnet.Adoption{Open: open}
		a.AddEndedLease(ended)
		for _, ofStations := range [][]netip.Addr{nil, {ended}} {
			if err := replaceChain("net1", "net1", nftables.ChainHookEgress, sourceFilterRules(a, netip.MustParsePrefix("192.0.2.8/24"), ofStations...)); err != nil {
				t.Fatal(err)
			}
			for _, sender := range []net.HardwareAddr{a.HardwareAddr(), station} {
				frame := slices.Concat(gateway, sender, []byte{8, 0, 0x45, 0, 0, 20, 0, 0, 0, 0, 1, 253, 0, 0}, ended.AsSlice(), make([]byte, 4))
				_, err := pod.WriteTo(frame, &packet.Addr{HardwareAddr: gateway})
				passes := !errors.Is(err, unix.ENOBUFS) && slices.Equal(awaitDestination(t, node, frame), gateway)
				if want := ofStations != nil; passes != want {
					t.Errorf("with an open range %t and the stations %v, the packet from %s passes: %t", open, ofStations, sender, passes)
				}
			}
		}
	}
}
