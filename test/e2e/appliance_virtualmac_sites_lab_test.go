//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func virtualMACOptions(nodes int, ranges string) site.Options {
	return site.Options{Lab: lab.Options{Nodes: nodes}, ControllerArgs: []string{"--static-ranges", ranges}}
}

// TestSiteVirtualMAC runs variants of TestVirtualMAC's example, each on a site of its own.
func TestSiteVirtualMAC(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.OVN25)
	t.Parallel()
	for name, run := range map[string]func(*testing.T){
		"zones":      testVirtualMACInZones,
		"one node":   testVirtualMACOnOneNode,
		"open ports": func(t *testing.T) { testVirtualMACWith(t, map[string]any{"learn": podnet.LearnOff}) },
		"OVN answers": func(t *testing.T) {
			testVirtualMACWith(t, map[string]any{"ipam": map[string]any{"type": "dhcp", "answer": "ovn"}})
		},
		"IPv6":                 testVirtualMACOverIPv6,
		"layer2":               testVirtualMACOnLayer2,
		"a gateway that moves": testVirtualMACOfGateway,
		"guards":               testVirtualMACGuards,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t)
		})
	}
}

func testVirtualMACInZones(t *testing.T) {
	objects, ranges := virtualMACExample(t)
	a, b := startTwoZonesWith(t, virtualMACOptions(1, ranges))
	g := bootVirtualMACGroup(objects, exampleVirtualIP, a, b)
	g.testFailovers(3)
	g.waitForVirtualMACResolved()
}

// testVirtualMACOnOneNode also has plain pods as members, and fails over without daemons.
func testVirtualMACOnOneNode(t *testing.T) {
	objects, ranges := virtualMACExample(t)
	w := newWorld(t, virtualMACOptions(1, ranges))
	g := bootVirtualMACGroup(objects, exampleVirtualIP, worldNode{w, 0}, worldNode{w, 0})
	g.testFailovers(3)
	g.removePolicy()
	g.testBackupGetsOnlyItsOwn()
	g.testVirtualMACInsideARP()
	g.testGatewayWithoutPrefixes()

	plain := w.podWithStaticAddresses("default", "plain", 0, "", exampleVirtualIP.String())
	plain.Annotations[selection.ApplianceAnnotation] = "true"
	call := w.prepareAdd(plain, w.lan)
	w.callCNI(0, call)
	third := w.Lab.Keepalived(call.ContainerID)
	w.startKeepalived(third, strings.ReplaceAll(g.master.withPriority(200), "eth0", call.IfName))
	g.waitForHolders()
	g.waitForVirtualMACResolved()
	w.assertNoEvent(plain, podevent.VirtualMACDropped)
	w.must(third.Stop())
	g.waitForHolders(g.master)

	w.must(w.StopController(0, syscall.SIGKILL))
	w.must(w.StopNode(0, syscall.SIGKILL))
	g.failOver(false)
	g.failOver(true)
}

func testVirtualMACWith(t *testing.T, settings map[string]any) {
	objects, ranges := virtualMACExample(t)
	w := newWorld(t, virtualMACOptions(2, ranges))
	w.lan = w.lanWith(settings)
	w.must(w.PutNetwork(w.lan))
	g := bootVirtualMACGroup(objects, exampleVirtualIP, worldNode{w, 0}, worldNode{w, 1})
	g.testFailovers(3)
	g.waitForVirtualMACResolved()
	g.removePolicy()
	g.testMemberStaysWithinGrant(g.stationOf(g.backup))
}

// testVirtualMACOverIPv6 has a site whose IPv6 router has a virtual MAC address, which is granted by mistake.
func testVirtualMACOverIPv6(t *testing.T) {
	const routerMAC = "00:00:5e:00:02:01"
	objects, ranges := virtualMACExample(t,
		"addresses: 10.1.192.30, subnet: 10.1.192.0/24", `addresses: "2001:db8:1::30", subnet: "2001:db8:1::/64"`,
		"10.1.192.30/32", "2001:db8:1::30/128", "10.1.192.30", "2001:db8:1::30", "5e:00:01:33", "5e:00:02:33", "224.0.0.18/32", `"ff02::12/128"`,
		"- from: # the clients\n", "- from:\n    - ipBlock: {cidr: \"fe80::/64\"}\n    - ipBlock: {cidr: \"2001:db8:1::1/128\"}\n")
	ranges += `- {network: lan, range: "2001:db8:1::31", subnet: "2001:db8:1::/64", virtualMACs: ["` + routerMAC + `"], namespaces: [default]}`
	o := virtualMACOptions(2, ranges)
	o.Lab.DNSMasqArgs = routerAdvertisementArgs
	w := newWorld(t, o)
	w.enableIPv6(nil)
	g := bootVirtualMACGroup(objects, netip.MustParseAddr("2001:db8:1::30"), worldNode{w, 0}, worldNode{w, 1})
	g.virtualMAC = net.HardwareAddr{0, 0, 0x5e, 0, 2, 0x33}
	g.testFailovers(3)
	g.waitForVirtualMACResolved()

	// The second router has no IPv4 address, so only the search for IPv6 routers finds it.
	netns := w.addNetns("router6")
	w.must(w.Lab.JoinPhys(t.Context(), netns, "eth0"))
	w.runIn(netns, "ip", "link", "set", "eth0", "address", routerMAC, "up")
	mac, err := net.ParseMAC(routerMAC)
	w.must(err)
	router := w.openStation(netns, "eth0", mac, netip.Addr{})
	go answerRouterSolicitations(router)
	rival := w.podWithStaticAddresses("default", "rival", 0, "", "2001:db8:1::31")
	rival.Annotations[selection.ApplianceAnnotation] = "true"
	w.must(w.StopNode(0, syscall.SIGTERM)) // it has cached the routers
	w.must(w.StartNode(t.Context(), 0))
	w.assertCallFails(0, w.prepareAdd(rival, w.lan), types.ErrInvalidNetworkConfig, routerMAC+" is already in use on network lan by the router")
}

// answerRouterSolicitations makes a station an IPv6 router until its socket is closed.
func answerRouterSolicitations(s *station) {
	const icmpType, routerSolicitation = 14 + 40, 133
	advertisement := routerAdvertisementFrame(s.mac, netip.MustParsePrefix("2001:db8:9::/64"), 0)
	for frame := make([]byte, 2048); ; {
		n, from, err := s.conn.ReadFrom(frame)
		if err != nil {
			return
		}
		if n > icmpType && frame[icmpType] == routerSolicitation {
			_, _ = s.conn.WriteTo(advertisement, from) // the node asks again
		}
	}
}

func testVirtualMACOnLayer2(t *testing.T) {
	objects, ranges := virtualMACExample(t, "10.1.192.30", "10.50.0.30", "10.1.192.0/24", "10.50.0.0/24")
	o := virtualMACOptions(2, ranges)
	o.Lab.OverlayGateways = 1
	w := newWorld(t, o)
	g := bootVirtualMACGroup(objects, netip.MustParseAddr("10.50.0.30"), worldNode{w, 0}, worldNode{w, 1})
	g.clients = g.clients[1:] // the physical network is behind OVN's router
	g.testFailovers(2)
	g.waitForVirtualMACResolved()
	for range 2 {
		w.waitForPing(physicalNetwork, "10.50.0.30")
		g.failOver(false)
	}
	if w.hasZonePerNode() {
		return // the transit switch sends the backup's zone no frame for the master, so there is nothing to filter
	}
	g.removePolicy()
	g.testBackupGetsOnlyItsOwn()
}

// testVirtualMACOfGateway has members with a routed prefix, and migrates the master.
func testVirtualMACOfGateway(t *testing.T) {
	const behind = "10.8.0.1"
	objects, ranges := virtualMACExample(t)
	w := newWorld(t, virtualMACOptions(2, ranges+"- {network: lan, routedPrefixes: [10.8.0.0/16], subnet: 10.1.192.0/24, namespaces: [default]}"))
	g := bootVirtualMACGroup(objects, exampleVirtualIP, worldNode{w, 0}, worldNode{w, 1})
	g.start()
	g.removePolicy()
	for _, r := range []*vrrpRouter{g.master, g.backup} {
		w.runIn(r.guest.Netns, "ip", "link", "set", "lo", "up")
		w.runIn(r.guest.Netns, "ip", "addr", "add", behind, "dev", "lo")
	}
	g.waitForClientCommand("", func(addr, _ string) string { return fmt.Sprintf("ip route replace %s via %s", behind, addr) })
	waitForRouting := func() {
		t.Helper()
		g.waitForVirtualMACResolved()
		g.waitForClientCommand(" 1 received", func(_, _ string) string { return "ping -c1 -w1 " + behind })
	}
	waitForRouting()
	g.master.launcherPod = g.master.handOver(g.master.guest, "nic1", g.master.launchTarget(worldNode{w, 1}))
	g.waitForHolders(g.master)
	waitForRouting()
	g.failOver(true)
	waitForRouting()
}

func testVirtualMACGuards(t *testing.T) {
	objects, ranges := virtualMACExample(t)
	o := virtualMACOptions(2, ranges)
	w := newWorld(t, o)
	g := bootVirtualMACGroup(objects, exampleVirtualIP, worldNode{w, 0}, worldNode{w, 1})
	g.testFailovers(3)
	g.removePolicy()
	g.testBackupGetsOnlyItsOwn()
	g.testVirtualMACInsideARP()
	// With an older OVN that ARP causes an Event, which suppresses the one about another router ID.
	if ovnversion.VirtualARP.IsIn(g.ovnVersion()) {
		g.testMemberStaysWithinGrant(g.stationOf(g.backup))
	}
}

// testVirtualMACInsideARP sends ARP from a member's own MAC address that names the virtual one, as CARP does.
func (g *vrrpGroup) testVirtualMACInsideARP() {
	g.t.Helper()
	member, client := g.stationOf(g.backup), g.clientStation()
	frame := arpFrame(broadcast, member.mac, g.virtualMAC, g.virtual[0], g.virtual[0])
	if ovnversion.VirtualARP.IsIn(g.ovnVersion()) {
		g.assertPassing(member, map[string][]byte{"ARP with the virtual MAC address inside": frame})
		return
	}
	if g.reaches(member, client, frame) {
		g.t.Errorf("OVN %s lets ARP with the virtual MAC address inside pass, although the Event says otherwise", g.ovnVersion())
	}
	g.waitForPodEvent(g.backup.pod, podevent.VirtualMACDropped, "version of OVN drops")
}

// testGatewayWithoutPrefixes makes the group the physical network's router to an address that is not granted.
func (g *vrrpGroup) testGatewayWithoutPrefixes() {
	g.t.Helper()
	behind := netip.MustParseAddr("10.8.0.1")
	g.must(runCommand(g.Lab.InPhys(g.t.Context(), "ip", "route", "add", behind.String(), "via", g.virtual[0].String())))
	pings := g.startPings(physicalNetwork, behind)
	g.waitForReport(g.master.worldNode.node, g.traceArgs(g.master.pod, 0), "packets that are sent to this interface for other addresses")
	g.must(pings.Stop())
}
