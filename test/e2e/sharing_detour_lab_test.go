// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestGuestWithStrictReversePathFilter has a guest with two NICs on one NAD, which accepts packets only on that with the best route.
func TestGuestWithStrictReversePathFilter(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	for name, ipam := range map[string]map[string]any{"own DHCP": {}, "answered by OVN": {"answer": "ovn"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testStrictReversePathFilter(newSharingWorld(t, site.Options{}, ipam))
		})
	}
}

func testStrictReversePathFilter(w *sharingWorld) {
	a, b := worldNode{w.world, 0}, worldNode{w.world, 1}
	m := kubevirt.New("default", "vm", "lan", "lan")
	m.Labels = map[string]string{"app": "shared"}
	source := a.launch(m, m.Start(a.name()))
	first, second := source.boot("nic1"), w.addGuest(source.nics["nic2"])
	guest, subnet := first.Netns, w.Lab.Phys.Subnet
	w.runIn(guest, "sysctl", "-qw", "net.ipv4.conf.default.rp_filter=1", "net.ipv4.conf.eth0.rp_filter=1", "net.ipv4.conf.all.rp_filter=1")
	w.runIn(second.Netns, "ip", "link", "set", "eth0", "netns", w.Lab.NetnsPath(guest), "name", "eth1")
	addrs := []netip.Addr{source.nics["nic1"].addr.Addr(), w.leaseOn(guest, "eth1")}
	waitForBoth := func(when string) {
		w.t.Log(when)
		w.runIP(w.Lab.PhysNetns(), "neigh flush all")
		w.waitForConnections(guest, addrs)
		w.assertGatewayHasNoEntry(addrs[0], second.MAC)
		w.assertGatewayHasNoEntry(addrs[1], first.MAC)
	}
	w.waitForPing(w.peers[1].netns, addrs[1].String()) // OVN answers this pod's ARP, so the guest hears none
	waitForBoth("without a policy")

	const offLink = "198.51.100.1"
	w.runIP(w.Lab.PhysNetns(), "addr add %s/32 dev %s", offLink, w.Lab.Phys.Bridge)
	for _, device := range []string{"eth0", "eth1"} {
		w.t.Log("with the default route on", device)
		w.runIP(w.Lab.NetnsPath(guest), "route replace default via %s dev %s", w.Lab.Phys.Gateway, device)
		w.waitForPing(physicalNetwork, "-I", offLink, addrs[1].String())
	}
	w.isolate(addrs)
	waitForBoth("with a policy")

	target := source.launchTarget(b)
	target.receiveAll(map[string]*lab.Guest{"nic1": first, "nic2": second})
	target.markMigrationCompleted(target.vm)
	source.completeSource()
	waitForBoth("after a migration")
	w.must(w.checkNoPingReply(physicalNetwork, addrs[1].String()))

	// Linux before 5.14 has this broadcast route.
	w.runIP(w.Lab.NetnsPath(guest), "route add broadcast %s dev eth0 table local\nroute replace %s dev eth1", subnet.Addr(), subnet)
	waitForBoth("with the best route on the second NIC of an older kernel")
	w.runIP(w.Lab.NetnsPath(guest), "route add %s dev eth0 table 100\nrule add from %s table 100", subnet, addrs[0])
	waitForBoth("with routes by source address")
	for _, reason := range []string{podevent.PortSecurityDropped, podevent.ForeignMACDropped, podevent.ForwardedTrafficDropped} {
		w.assertNoEvent(source.pod, reason)
		w.assertNoEvent(target.pod, reason)
	}
}
