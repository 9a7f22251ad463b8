//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

var (
	exampleVirtualIP  = netip.MustParseAddr("10.1.192.30")
	exampleVirtualMAC = net.HardwareAddr{0, 0, 0x5e, 0, 1, 0x33}
)

func virtualMACExample(t *testing.T, changes ...string) (objects, ranges string) {
	t.Helper()
	return readExample(t, "virtual-mac.yaml", changes...)
}

// bootVirtualMACGroup is bootGroup for the objects of virtualMACExample.
func bootVirtualMACGroup(objects string, virtual netip.Addr, a, b worldNode) *vrrpGroup {
	a.t.Helper()
	g := bootGroup(a.parseVRRPExample(objects, virtual), a, b)
	g.virtualMAC = exampleVirtualMAC
	return g
}

// TestVirtualMAC runs the example: keepalived with use_vmac in two guests on two nodes. The site's gateway is a VRRP router
// too.
func TestVirtualMAC(t *testing.T) {
	t.Parallel()
	const gatewayMAC = "00:00:5e:00:01:01"
	objects, ranges := virtualMACExample(t)
	ranges += `- {network: lan, range: 10.1.192.31, subnet: 10.1.192.0/24, virtualMACs: ["` + gatewayMAC + `"], namespaces: [default]}
- {network: lan, range: 10.1.192.32, subnet: 10.1.192.0/24, namespaces: [other]}`
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, ControllerArgs: []string{"--static-ranges", ranges}})
	w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "link", "set", w.Lab.Phys.Bridge, "address", gatewayMAC)))
	g := bootVirtualMACGroup(objects, exampleVirtualIP, worldNode{w, 0}, worldNode{w, 1})
	g.testFailovers(10) // the pod among the clients is beside the master and beside the backup in turn
	g.waitForVirtualMACResolved()
	w.waitForReport(0, []string{"status", w.sourceFlag}, "+10.1.192.30,+"+exampleVirtualMAC.String())

	g.failOver(false)
	g.removePolicy()
	g.testBackupGetsOnlyItsOwn()

	// Without a backup, no stall can cause a failover, so every lost ping is due to what follows.
	w.must(g.backup.keepalived.Stop())
	member := g.stationOf(g.backup)
	g.assertPassing(member, map[string][]byte{
		"the virtual IP":                udpFrame(broadcast, g.virtualMAC, exampleVirtualIP, broadcastIPv4, [2]uint16{9, 9}, "granted"),
		"DHCP from the own MAC address": udpFrame(broadcast, member.mac, member.addr, broadcastIPv4, [2]uint16{68, 67}, "own"),
	})
	g.waitForVirtualMACResolved()
	pings := w.startSmallPings(physicalNetwork, exampleVirtualIP)
	w.waitForPingReplies("to the virtual IP", pings, 10)
	g.testMemberStaysWithinGrant(member)
	w.testVirtualMACIsNotTaken(gatewayMAC)
	if lost := w.waitForPingReplies("to the virtual IP", pings, 10); lost > 0 {
		t.Errorf("%d pings to the virtual IP were lost", lost)
	}
	w.must(pings.Stop())
}

// waitForVirtualMACResolved makes the clients forget the virtual IPs, and waits until they have found them at the virtual
// MAC address.
func (g *vrrpGroup) waitForVirtualMACResolved() {
	g.t.Helper()
	g.waitForClientCommand("", func(addr, _ string) string { return "ip neigh flush to " + addr })
	g.waitForAnswers()
	g.waitForClientCommand(g.virtualMAC.String(), func(addr, _ string) string { return "ip neigh show " + addr })
}

// removePolicy deletes the example's policy, which would hide what port security lets pass.
func (g *vrrpGroup) removePolicy() {
	g.t.Helper()
	g.deleteObject("MultiNetworkPolicy", "default", "proxy")
	g.waitForPing(g.master.guest.Netns, g.backup.own.Addr().String())
	g.nbctl("--wait=hv", "sync")
}

func (g *vrrpGroup) stationOf(r *vrrpRouter) *station {
	g.t.Helper()
	return g.openStation(r.guest.Netns, "eth0", r.mac, r.own.Addr())
}

// clientStation opens the interface of the pod among the clients.
func (g *vrrpGroup) clientStation() *station {
	g.t.Helper()
	pod, err := g.GetPod("default", "client")
	g.must(err)
	e, _ := g.entry(pod, "default/lan")
	return g.openStation("sandbox-client", "net1", e.MAC, e.Leased().Addr())
}

// reaches sends a frame, and reports whether it arrives before a marker.
func (g *vrrpGroup) reaches(from, to *station, frame []byte) (arrived bool) {
	g.t.Helper()
	g.send(from, frame[:6], frame)
	g.exchangeMarker(from, to, func(got []byte) { arrived = arrived || bytes.HasPrefix(got, frame) })
	return arrived
}

// testBackupGetsOnlyItsOwn needs the pod among the clients on the backup's node, where OVN sends the backup all of its frames
// for MAC addresses that no port lists.
func (g *vrrpGroup) testBackupGetsOnlyItsOwn() {
	g.t.Helper()
	client, backup := g.clientStation(), g.stationOf(g.backup)
	nic := g.backup.nics["nic1"]
	beforeFilter := g.openStation(nic.netns, kubevirt.LinksOf(nic.call.IfName).Port, backup.mac, backup.addr)
	tries := 0
	// gets sends many frames, because a marker can overtake one.
	gets := func(at *station, to net.HardwareAddr, addr netip.Addr) (got bool) {
		tries++
		frame := udpFrame(to, client.mac, client.addr, addr, [2]uint16{9, 9}, fmt.Sprint("try ", tries))
		for range 10 {
			got = g.reaches(client, at, frame) || got
		}
		return got
	}
	g.eventually(func() string { // after a stall, the backup is a master for a moment
		switch {
		case !gets(backup, backup.mac, backup.addr):
			return "the backup doesn't get a frame for its own addresses"
		case !gets(beforeFilter, g.virtualMAC, g.virtual[0]):
			return "OVN doesn't send the backup's pod a frame for the master, so the filter isn't tested"
		case gets(backup, g.virtualMAC, g.virtual[0]):
			return "the backup gets a frame for the master"
		}
		return ""
	})
	if gets(beforeFilter, net.HardwareAddr{2, 0, 0, 0, 0, 99}, backup.addr) {
		g.t.Error("a member gets a frame for a host outside the cluster")
	}
}

// assertPassing checks that frames of a member reach the pod among the clients.
func (g *vrrpGroup) assertPassing(member *station, frames map[string][]byte) {
	g.t.Helper()
	client := g.clientStation()
	for name, frame := range frames {
		g.eventually(func() string {
			if !g.reaches(member, client, frame) {
				return "a member's frame doesn't pass: " + name
			}
			return ""
		})
	}
}

func (g *vrrpGroup) testMemberStaysWithinGrant(member *station) {
	g.t.Helper()
	client, gateway, discard := g.clientStation(), g.Lab.Phys.Gateway, [2]uint16{9, 9}
	otherID := net.HardwareAddr{0, 0, 0x5e, 0, 1, 1} // the gateway's
	for name, frame := range map[string][]byte{
		"another router ID":            udpFrame(broadcast, otherID, exampleVirtualIP, broadcastIPv4, discard, "other ID"),
		"ARP with another router ID":   arpFrame(broadcast, g.virtualMAC, otherID, exampleVirtualIP, exampleVirtualIP),
		"the other member's address":   udpFrame(broadcast, g.virtualMAC, g.master.own.Addr(), broadcastIPv4, discard, "neighbor"),
		"ARP for the gateway":          arpFrame(broadcast, g.virtualMAC, g.virtualMAC, gateway, gateway),
		"a DHCP client's broadcast":    udpFrame(broadcast, g.virtualMAC, netip.IPv4Unspecified(), broadcastIPv4, [2]uint16{68, 67}, "discover"),
		"a DHCP client's with address": udpFrame(broadcast, g.virtualMAC, member.addr, broadcastIPv4, [2]uint16{68, 67}, "rebind"),
		"a DHCP server's message":      offerFrame(broadcast, g.virtualMAC, exampleVirtualIP, "offer"),
	} {
		if g.reaches(member, client, frame) {
			g.t.Errorf("a member's frame passes: %s", name)
		}
	}
	g.waitForPodEvent(g.backup.pod, podevent.VirtualMACDropped, otherID.String())
}

// testVirtualMACIsNotTaken starts pods that ask for the group's virtual MAC address, or are granted the gateway's.
func (w *world) testVirtualMACIsNotTaken(gatewayMAC string) {
	w.t.Helper()
	otherLAN := w.putFurtherNAD("other", "lan", nil)
	asker := w.podWithStaticAddresses("other", "asker", 0, "", "10.1.192.32")
	asker.Annotations[selection.ApplianceAnnotation] = fmt.Sprintf(`{"lan": {"virtualMACs": ["%s"]}}`, exampleVirtualMAC)
	w.assertCallFails(0, w.prepareAdd(asker, otherLAN), types.ErrInvalidNetworkConfig, "namespace other may not use "+exampleVirtualMAC.String())

	taker := w.podWithStaticAddresses("other", "taker", 0, "", "")
	taker.Annotations[podnet.SelectionAnnotation] = fmt.Sprintf(`[{"name": "lan", "mac": "%s"}]`, exampleVirtualMAC)
	w.assertCallFails(0, w.prepareAdd(taker, otherLAN), types.ErrInvalidNetworkConfig, "it is granted to namespace default as a virtual MAC address")

	rival := w.podWithStaticAddresses("default", "rival", 0, "", "10.1.192.31")
	rival.Annotations[selection.ApplianceAnnotation] = "true"
	w.assertCallFails(0, w.prepareAdd(rival, w.lan), types.ErrInvalidNetworkConfig, gatewayMAC+" is already in use on network lan by the gateway")
}
