// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestAuditModeLosesNoPing turns audit mode on and off for 40 running workloads, of which a policy isolates one.
func TestAuditModeLosesNoPing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--no-ping"}}})
	w.apply(policyYAML("one", "{podSelector: {matchLabels: {n: '0'}}, policyTypes: [Ingress], ingress: [{}]}"))
	v := w.newVM("vm1", 0)
	w.bootGuestOnline(v)
	pods, addrs := []*corev1.Pod{v.pod}, []netip.Addr{v.addr.Addr()}
	for i := range 39 {
		m := w.attachMember("default", fmt.Sprint("web", i), 0, map[string]string{"n": fmt.Sprint(i)})
		pods = append(pods, m.pod)
		addrs = append(addrs, m.addr)
	}
	for _, addr := range addrs {
		w.waitForReachable(addr.String())
	}

	pings, _ := w.startPingRounds(addrs)
	for _, step := range []struct {
		mode    string
		audited int
	}{{"Audit", len(pods)}, {"Enforce", 0}, {"Audit", len(pods)}, {"Enforce", 0}} {
		began := time.Now()
		w.setPortSecurity("lan", "default", step.mode)
		poll.Eventually(t, poll.True("all ports to have the mode "+step.mode, func() bool {
			open := w.nbctl("--bare", "--columns=name", "find", "Logical_Switch_Port", "external_ids:pod=true", "port_security=[]")
			return len(strings.Fields(open)) == step.audited
		}))
		pings.assertNoLoss(fmt.Sprintf("%s after %.1f s", step.mode, time.Since(began).Seconds()))
	}
	for _, pod := range pods {
		w.waitForAuditState(pod, "")
	}
}

// TestAuditedMACs has a quiet host behind a guest's NIC, which has to stay reachable wherever it moves.
func TestAuditedMACs(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) (worldNode, worldNode){"one zone": startTwoNodes, "two zones": startTwoZones} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testAuditedMACs(start(t))
		})
	}
}

func testAuditedMACs(a, b worldNode) {
	a.setPortSecurity("lan", "default", "Audit")
	mac, addr := stationMAC(1), a.hostPrefix(30)
	clients := map[string]*world{physicalNetwork: a.world}
	for i, node := range []worldNode{a, b} {
		node.attachMember("tenant", fmt.Sprint("client", i), node.node, nil)
		clients[fmt.Sprint("sandbox-tenant-client", i)] = node.world
	}
	reach := func(when string) {
		a.t.Log(when)
		for netns, w := range clients {
			w.waitForPing(netns, addr.Addr().String())
			if netns != physicalNetwork { // from now on, no ARP makes the host show where it is
				w.runIP(w.Lab.NetnsPath(netns), "neighbor replace %s lladdr %s dev net1", addr.Addr(), mac)
			}
		}
		a.runIP(a.Lab.PhysNetns(), "neighbor replace %s lladdr %s dev %s", addr.Addr(), mac, a.Lab.Phys.Bridge)
	}

	first := a.startImported(a.importedMachine("default", "first"), a.node)
	first.useAddress(a.hostPrefix(20))
	host := a.startNestedHost(first.guest, mac, addr)
	reach("at first")
	first.migrateTo(b)
	reach("after a migration")
	b.must(b.StopNode(b.node, syscall.SIGKILL))
	reach("without the node daemon")
	b.must(b.StartNode(b.t.Context(), b.node))
	b.waitForReport(b.node, b.traceArgsOn(b.node, first.pod.Name, 0), "with Enforce: port security drops the frames from 10.1.192.20")
	reach("after the daemon's restart")

	second := a.startImported(a.importedMachine("default", "second"), a.node)
	a.runIP(host.path, "link delete nested")
	host = a.startNestedHost(second.guest, mac, addr)
	a.waitForPing(host.netns, a.Lab.Phys.Gateway.String())
	reach("behind another guest")

	a.runIP(host.path, "link delete nested")
	a.plugIntoBridge(a.Lab.PhysNetns(), a.Lab.Phys.Bridge, host, "eth0", mac)
	host.addAddress("eth0", addr)
	a.waitForPing(host.netns, a.Lab.Phys.Gateway.String())
	reach("outside of the cluster")
}

// TestAuditedMACLeavesUnnoticed has a quiet host leave a guest for the physical network, while the guest's node can't notice.
func TestAuditedMACLeavesUnnoticed(t *testing.T) {
	t.Parallel()
	a, b := startTwoNodes(t)
	a.setPortSecurity("lan", "default", "Audit")
	vm := a.startImported(a.importedMachine("default", "vm"), a.node)
	vm.useAddress(a.hostPrefix(20))
	waitForListing := func(mac net.HardwareAddr, want bool) {
		t.Helper()
		poll.Eventually(t, poll.True(fmt.Sprintf("a port for %s to be %t", mac, want), func() bool {
			return strings.Contains(a.nbctl("--columns=addresses,port_security", "list", "Logical_Switch_Port"), mac.String()) == want
		}))
	}
	comeAndLeave := func(mac net.HardwareAddr, addr netip.Prefix) *linuxHost {
		host := a.startNestedHost(vm.guest, mac, addr)
		a.waitForPing(host.netns, a.Lab.Phys.Gateway.String())
		waitForListing(mac, true)
		a.runIP(host.path, "link delete nested")
		a.plugIntoBridge(a.Lab.PhysNetns(), a.Lab.Phys.Bridge, host, "eth0", mac)
		host.addAddress("eth0", addr)
		return host
	}

	mac, addr := stationMAC(1), a.hostPrefix(30)
	wire := a.openStationIn(comeAndLeave(mac, addr).path, "eth0", mac, addr.Addr())
	vm.migrateTo(b)
	deadline := time.Now().Add(3 * time.Second)
	for frame := a.receive(wire, deadline); frame != nil; frame = a.receive(wire, deadline) {
		if bytes.HasPrefix(frame, slices.Concat(broadcast, mac)) {
			t.Fatalf("the node announces %s, which has left the guest", mac)
		}
	}
	waitForListing(mac, false)

	b.waitForAuditedPorts(vm.pod, 1)
	comeAndLeave(stationMAC(2), a.hostPrefix(31))
	b.must(b.StopNode(b.node, syscall.SIGKILL))
	b.must(b.StartNode(t.Context(), b.node))
	waitForListing(stationMAC(2), false)
}

// TestAuditOnLayer2 checks that a further MAC address is reachable through the router, and doesn't take the guest's DHCP relay.
func TestAuditOnLayer2(t *testing.T) {
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{OverlayGateways: 1}})
	w.setPortSecurity("lan", "default", "Audit")
	v := w.newVM("vm1", 0)
	g := w.startGuest(v)
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	addr := netip.PrefixFrom(w.Lab.Overlay.Host(30), 24)
	host := w.startNestedHost(g, net.HardwareAddr{0, 0, 0, 0, 0, 1}, addr)
	w.runIP(host.path, "route add default via %s", w.Lab.Overlay.Router)
	w.waitForReachable(addr.Addr().String())
	w.waitForReachable(w.restartDHCPClient(g, 2).Addr().String())
}
