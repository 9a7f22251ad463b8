// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// stationHost is a guest that can run the station which it shares with its partner.
type stationHost struct {
	*hypervisor
	shared *lab.Guest
}

// startStationHost starts a guest whose station is off. Like that of kube-vip, the station's client has an identifier of its
// own, and waits five seconds for an answer.
func (h worldNode) startStationHost(name string, mac net.HardwareAddr) stationHost {
	h.t.Helper()
	m := h.machineOnLAN(name)
	m.Annotations = readNestedGuestsExample(h.t).template.Annotations
	v := h.launch(m, m.Start(h.name())).nics["nic1"]
	g := h.bootGuestOnline(v)
	s, err := g.AddStation(h.t.Context(), mac, "station-"+name)
	h.must(err)
	s.ClientArgs = []string{"-T", "5", "-C", "-x", fmt.Sprintf("0x3d:766970%02x", mac[5])}
	return stationHost{&hypervisor{vm: v, at: h, home: h.world, guest: g}, s}
}

func (h stationHost) take() { h.home.must(h.shared.Start(h.home.t.Context())) }

func (h stationHost) giveUp() { h.home.must(h.shared.Stop(h.home.t.Context())) }

// takeFirst starts the station for the first time, and returns its address.
func (h stationHost) takeFirst() []netip.Prefix {
	h.take()
	return []netip.Prefix{netip.PrefixFrom(h.waitForPinned(h.shared, 1), h.addr.Bits())}
}

// waitForRemoval waits until neither the entry nor the port has the station.
func (h stationHost) waitForRemoval() {
	h.at.t.Helper()
	h.at.eventually(func() string {
		if s := h.listed(h.shared.MAC); s.MAC != "" {
			return fmt.Sprintf("%s still lists %+v", h.pod.Name, s)
		}
		return ""
	})
	h.waitForElement(h.shared.MAC, "")
}

func TestStationFollowsFailover(t *testing.T) { runOnFailoverNodes(t, testStationFailover) }

func testStationFailover(a, b worldNode, run byte) {
	mac := stationMAC(run)
	master, backup := a.startStationHost(fmt.Sprint("first", run), mac), b.startStationHost(fmt.Sprint("second", run), mac)
	shared := master.takeFirst()
	failOver := func(what string, begin func()) {
		a.timeFailover(what, shared, begin)
		master, backup = backup, master
		backup.waitForRemoval()
	}
	for range 8 {
		master.giveUp()
		failOver("the holder has given it up", backup.take)
	}
	a.waitForPodEvent(backup.pod, podevent.StationRemoved, "it has moved")

	backup.take()
	a.waitForPodEvent(backup.pod, podevent.StationRejected, "in use by pod default/"+master.pod.Name)
	backup.waitForElement(mac, "")
	a.waitForReachable(shared[0].Addr().String())
	failOver("the holder gives it up late", master.giveUp)

	resume := a.hangGuest(master.vm)
	failOver("the holder hangs", backup.take)
	backup.giveUp()
	resume()
	if a.lease(mac.String()) == nil {
		a.t.Error("the previous holder's node has released the lease")
	}

	master.giveUp()
	a.must(master.guest.Stop(a.t.Context()))
	master.at.deleteLauncher(master.vm, corev1.PodSucceeded)
	a.timeFailover("the holder is stopped", shared, backup.take)
}

func TestStationFollowsLossOfZone(t *testing.T) {
	t.Parallel()
	options := readNestedGuestsExample(t).options(1) // without an open range, a bound port drops ARP probes
	a, b := startTwoZonesWith(t, options)
	a.keepOutsideNeighbors()
	first, second := a.startStationHost("first", stationMAC(1)), b.startStationHost("second", stationMAC(1))
	shared := first.takeFirst()

	restore := a.loseZone()
	a.timeFailover("the holder's zone is lost", shared, second.take)
	restore()
	first.waitForRemoval()
	first.giveUp()
	a.timeFailover("the zone has returned", shared, func() {})

	second.giveUp()
	a.timeFailover("fail-back", shared, first.take)
	second.waitForRemoval()
}

// TestMacvlanDeviceFollowsFailover has guests that lease in their own network namespace, as kube-vip does. A neighbor may then
// know the address by the MAC address of the holder's NIC.
func TestMacvlanDeviceFollowsFailover(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, readNestedGuestsExample(t).options(2), map[string]any{})
	w.keepOutsideNeighbors()
	first := worldNode{w.world, 0}.startStationHost("first", stationMAC(1))
	second := worldNode{w.world, 1}.startStationHost("second", stationMAC(1))
	lease := func(h stationHost) netip.Addr {
		w.runIn(h.shared.Netns, "ip", "link", "set", "eth0", "netns", w.Lab.NetnsPath(h.guest.Netns), "name", "vip")
		return w.leaseOn(h.guest.Netns, "vip")
	}
	addr := lease(first)
	w.waitForReachable(addr.String())
	w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "neigh", "replace", addr.String(), "dev", w.Lab.Phys.Bridge, "lladdr", first.mac.String(), "nud", "reachable")))

	w.hangGuest(first.vm)
	if got := lease(second); got != addr {
		t.Fatalf("the second guest has leased %s, want %s", got, addr)
	}
	w.waitForReachable(addr.String())
	first.waitForRemoval()
}
