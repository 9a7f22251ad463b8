// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/packet"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestIPv6GuestDuringFlood has a pod multicast neighbor advertisements as fast as its rate limit allows. A guest must still
// get a free address, and none that another host has.
func TestIPv6GuestDuringFlood(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: routerAdvertisementArgs}})
	w.enableIPv6(nil)
	g, flooder := w.startDualGuest("vm1", 0), w.startDualPod("flooder", 0, "lan")
	w.waitForGuestIPv6(g, 1)
	taken := netip.MustParsePrefix("2001:db8:1::98/64")
	w.changePhysAddr("add", taken)

	ctx, stop := context.WithCancel(t.Context())
	var flooding sync.WaitGroup
	defer flooding.Wait()
	defer stop()
	flooding.Go(func() {
		frame := neighborAdvertisementFrame(flooder.mac, flooder.mac, podnet.LinkLocal(flooder.mac))
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			_, _ = flooder.conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]}) // The rate limit may drop it.
		}
	})
	w.waitForPodEvent(g.vm.pod, "GuestFloods", "advertisements from other hosts")
	w.runIn(g.Netns, "ip", "addr", "add", taken.String(), "dev", "eth0")
	w.runIn(g.Netns, "ip", "addr", "add", "2001:db8:1::77/64", "dev", "eth0")
	w.waitForGuestIPv6(g, 2)
	w.waitForPodEvent(g.vm.pod, "IPv6AddressDuplicate", taken.Addr().String())
	w.waitForPing(g.Netns, "-I", "2001:db8:1::77", routerPrefix6.Addr().String())
}

// TestQuarantineKeepsNeighborDiscoveryOnLink has a pod and a guest that are denied everything put text into neighbor discovery,
// which OVN passes before any ACL. It must reach hosts on the link, and no router must get any to forward.
func TestQuarantineKeepsNeighborDiscoveryOnLink(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: routerAdvertisementArgs}})
	w.enableIPv6(nil)
	w.apply(policyYAML("deny", denyAllButMarkers))
	pod, guest := w.startDualPod("web", 0, "lan"), w.startDualGuest("vm1", 0)
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	outside.mac = outside.conn.LocalAddr().(*packet.Addr).HardwareAddr
	w.waitForGuestIPv6(guest, 1)
	w.waitForPodIPv6(pod, routerPrefix6.Masked().String())
	w.send(outside, broadcast, routerAdvertisementWithFlags(outside.mac, netip.MustParsePrefix("2001:db8:2::/64"), 250, ""))
	w.nbctl("--wait=hv", "sync")

	for inside, own := range map[*station]netip.Addr{
		pod.station: pod.addrIn(routerPrefix6.Masked().String()).Addr(),
		w.openStation(guest.Netns, "eth0", guest.vm.mac, guest.vm.addr.Addr()): w.guestAddrs6(guest)[0].Addr(),
	} {
		frames := map[string][]byte{}
		for name, to := range map[string]string{
			"allowed to a neighbor":       "2001:db8:1::9",
			"allowed to another prefix":   "2001:db8:2::9",
			"allowed to a link-local one": "fe80::9",
			"to a distant host":           "2001:db8:99::7",
			"to a routed group":           "ff0e::7",
		} {
			const nonceOption = 14
			destination := netip.MustParseAddr(to)
			for kind, body := range map[byte][]byte{
				ether.RouterSolicitation:    nil,
				ether.NeighborSolicitation:  netip.MustParseAddr("2001:db8:1::9").AsSlice(),
				ether.NeighborAdvertisement: own.AsSlice(),
			} {
				text := fmt.Appendf(nil, "%30s", fmt.Sprint(to, " ", kind))
				message := slices.Concat([]byte{kind, 0, 0, 0, 0, 0, 0, 0}, body, []byte{nonceOption, 4}, text)
				frames[fmt.Sprint(name, ", type ", kind)] = ether.IPFrame(inside.mac, outside.mac, own, destination, ether.ProtocolICMPv6, 255, message, 2)
			}
		}
		// The node's filters follow the advertisement in the background.
		first := frames["allowed to another prefix, type 136"]
		send := func() { w.send(inside, outside.mac, first) }
		if !w.waitForMarker(outside, send, func(frame []byte) bool { return bytes.Equal(frame, first) }, func([]byte) {}) {
			t.Fatalf("%s can't answer a neighbor in another advertised prefix", own)
		}
		allowed := slices.DeleteFunc(slices.Sorted(maps.Keys(frames)), func(name string) bool { return !strings.HasPrefix(name, "allowed") })
		marker := udpFrame(broadcast, inside.mac, inside.addr, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("marker ", own))
		got := w.sendAndCollect(inside, frames, marker, map[string]*station{"router": outside}, func(string, []byte) {}, allowed...)
		if arrived := slices.Compact(got["router"]); !slices.Equal(arrived, allowed) { // The router's errors quote some frames.
			t.Errorf("from %s the router gets %q, want %q", own, arrived, allowed)
		}
	}
}
