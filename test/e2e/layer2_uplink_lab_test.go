//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestLayer2NextHopChangesMAC has no pod on the gateway node. With central databases, OVN then doesn't probe the next hop.
func TestLayer2NextHopChangesMAC(t *testing.T) {
	testenv.Declare(t, testenv.OVN25)
	t.Parallel()
	own := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1}})
	w := overlayWorld{own, overlayDnsmasq{DHCPServer: own.Lab.DHCP}}
	p := w.attachRoutedPod("web", withoutUplink)
	w.waitForVerdict(status.Reachable, "web")
	time.Sleep(35 * time.Second) // For 32 seconds, OVN takes a new MAC binding to be in use on every node, and may probe.
	w.changeMACOfNextHop(p)
}

// changeMACOfNextHop gives the next hop another MAC address, and waits until pods reach the site again. The next hop sends no ARP
// request, from which the router would learn.
func (w overlayWorld) changeMACOfNextHop(pods ...overlayPod) {
	w.t.Helper()
	w.waitForPing(pods[0].netns, w.Lab.Phys.Gateway.String()) // OVN trusts a neighbor longest right after a packet from it.
	w.runInPhys(fmt.Sprintf("ip link set %s address 02:00:00:00:17:01; ip neigh replace %s lladdr %s dev %[1]s",
		w.Lab.Phys.Bridge, w.Lab.Overlay.Uplink.Addr(), w.routerUplinkMAC(0)))
	changed := time.Now()
	for _, p := range pods {
		w.waitForPing(p.netns, w.Lab.Overlay.Server.String())
	}
	w.t.Logf("the site was reached again after %v", time.Since(changed).Round(time.Second))
}

// TestLayer2RouterProbesNextHop leaves the next hop to OVN. Some versions also probe from the standby gateway node.
func TestLayer2RouterProbesNextHop(t *testing.T) {
	testenv.Declare(t, testenv.OVN25, testenv.Long)
	t.Parallel()
	keepSetup(t, "only central databases put the router on a standby node")
	own := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 2}, NodeArgs: []string{"--no-site-probes"}})
	w := overlayWorld{own, overlayDnsmasq{DHCPServer: own.Lab.DHCP}}
	onActive, onStandby := w.attachRoutedPod("active", 0), w.attachRoutedPod("standby", 1)
	w.waitForPing(onStandby.netns, w.Lab.Overlay.Server.String())
	fromStandby := worldNode{own, 1}.countAtSwitch("router", "ether saddr "+w.routerUplinkMAC(0))
	binding := w.nextHopBinding()

	w.changeMACOfNextHop(onActive, onStandby)
	w.testNextHopIsKept(onActive, onStandby)
	if w.nextHopBinding() != binding {
		t.Error("the router has forgotten its next hop, which loses packets")
	}
	if n := fromStandby(); n > 0 {
		t.Errorf("the standby node has sent %d frames from the router's MAC address", n)
	}
}

// testNextHopIsKept sends through the next hop while the router probes it, and while the active node's ovn-controller can't.
func (w overlayWorld) testNextHopIsKept(onActive, onStandby overlayPod) {
	probes := worldNode{w.world, 0}.countAtSwitch("probes", "arp daddr ip "+w.Lab.Phys.Gateway.String())
	pings := w.startSmallPings(onActive.netns, w.Lab.Overlay.Server)
	poll.Eventually(w.t, poll.True("a probe of the next hop", func() bool { return probes() > 0 }))
	thaw := w.freezeOVS("ovn-controller")
	w.waitForPing(onStandby.netns, w.Lab.Overlay.Server.String())
	time.Sleep(time.Minute)
	thaw()
	if lost := w.waitForPingReplies("through the next hop", pings, 10); lost > 0 {
		w.t.Errorf("%d pings were lost", lost)
	}
}

// nextHopBinding returns the UUID of the row in which the router has the MAC address of its next hop.
func (w *world) nextHopBinding() string {
	w.t.Helper()
	id, err := w.Lab.Sbctl(w.t.Context(), "--bare", "--columns=_uuid", "find", "MAC_Binding", "ip="+w.Lab.Phys.Gateway.String())
	if err != nil || strings.TrimSpace(id) == "" {
		w.t.Fatalf("the router doesn't know its next hop: %v", err)
	}
	return id
}

// TestLayer2GatewayLosesAPI freezes the controller of the active gateway node, so that it doesn't learn that another has taken over.
func TestLayer2GatewayLosesAPI(t *testing.T) {
	t.Parallel()
	w := newZonedOverlay(t)
	pods := []overlayPod{w.attachRoutedPod("pod0", 0), w.attachRoutedPod("pod1", 1), w.attachRoutedPod("pod2", 2)}
	awaitAll := func(when string) {
		began := time.Now()
		for _, p := range pods {
			w.waitForPing(p.netns, w.Lab.Overlay.Server.String())
			w.waitForReachable(p.addr.String())
		}
		t.Logf("all pods were reached within %v %s", time.Since(began).Round(100*time.Millisecond), when)
	}
	awaitAll("at first")
	first := w.routerUplinkMAC(0)
	moved := worldNode{w.world, 1}.countAtSwitch("router", "ether saddr "+first)

	w.must(w.SignalController(0, syscall.SIGSTOP))
	awaitAll("without any controller")
	w.must(w.SignalControllerOf(0, 1, syscall.SIGCONT))
	w.must(w.SignalControllerOf(0, 2, syscall.SIGCONT))
	w.putZoneNode(0, false, corev1.ConditionUnknown)
	w.waitForGatewayNode(w.Lab.Nodes[1])
	awaitAll("with two routers")
	time.Sleep(17 * time.Second) // OVN announces a new router for 16 seconds, which would hide a fault below.
	if n := moved(); n > 0 {
		t.Errorf("both nodes send from %s, the second one %d frames", first, n)
	}

	// The site has last heard from the router that is about to go, and doesn't ask again by itself.
	w.runInPhys(fmt.Sprintf("ip ntable change name arp_cache dev %s base_reachable 14400000; ip neigh replace %s lladdr %s dev %[1]s nud reachable",
		w.Lab.Phys.Bridge, w.Lab.Overlay.Uplink.Addr(), first))
	w.apply(fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: node1, annotations: {k8s.ovn.org/node-id: "2"}},
status: {conditions: [{type: Ready, status: "True", lastTransitionTime: %q}]}}`, time.Now().Format(time.RFC3339)))
	w.must(w.SignalControllerOf(0, 0, syscall.SIGCONT))
	poll.Eventually(t, poll.True("the removal of the first router", func() bool {
		return !strings.Contains(w.nbctlOn(0, "lr-list"), topology.Layer2("lan").Router())
	}))
	w.waitForFlows(0)
	awaitAll("after the node's return")
}

// attachRoutedPod adds a pod whose default route leads through the overlay's router.
func (w overlayWorld) attachRoutedPod(name string, node int) overlayPod {
	w.t.Helper()
	p := w.attachLeasedPod(name, node)
	w.runIn(p.netns, "ip", "route", "add", "default", "via", w.Lab.Overlay.Router.String())
	return p
}

// routerUplinkMAC returns the MAC address that the router in a node's zone has on the physical network.
func (w *world) routerUplinkMAC(node int) string {
	w.t.Helper()
	return strings.Trim(w.nbctlOn(node, "get", "Logical_Router_Port", topology.Layer2("lan").RouterToUplink(), "mac"), "\"\n")
}

// countAtSwitch counts the frames from a node that match an expression of the nftables family bridge.
func (h worldNode) countAtSwitch(name, match string) (count func() int) {
	h.t.Helper()
	table := "bridge " + h.name() + name
	h.runInPhys(fmt.Sprintf("nft 'table %s { chain c { type filter hook prerouting priority 0; iifname %s %s counter; }; }'", table, h.name(), match))
	return func() (n int) {
		out, err := h.Lab.InPhys(h.t.Context(), "nft", "list table "+table).Output()
		h.must(err)
		_, rest, _ := strings.Cut(string(out), "counter packets ")
		_, err = fmt.Sscan(rest, &n)
		h.must(err)
		return n
	}
}
