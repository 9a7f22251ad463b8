// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// rareAdvertisementArgs is like routerAdvertisementArgs, but once a prefix is a minute old, the router advertises it only
// when a host solicits it.
var rareAdvertisementArgs = []string{"--enable-ra", "--dhcp-range=::,constructor:br0,ra-only,64,2h", "--ra-param=br0,1800,9000"}

// TestIPv6Prefixes checks that workloads get addresses only in the prefixes of their network, and in all of those.
func TestIPv6Prefixes(t *testing.T) {
	t.Parallel()
	const first, second, foreign = "2001:db8:1::/64", "2001:db8:2::/64", "2001:db8:bad::/64"
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: rareAdvertisementArgs}})
	w.enableIPv6(nil)
	g, pod, web := w.startDualGuest("vm1", 0), w.startDualPod("client", 0, "lan"), w.startDualPod("web", 0, "lan")
	w.waitForGuestIPv6(g, 1)
	w.waitForPodIPv6(pod, first)
	w.waitForPodIPv6(web, first)
	server := web.addrIn(first).Addr().String()
	w.runIn(web.netns, "ip", "route", "add", foreign, "dev", "net1")
	w.apply(policyYAML("allow", fmt.Sprintf("{podSelector: {matchLabels: {app: web}}, ingress: [{from: [{ipBlock: {cidr: %q}}, {ipBlock: {cidr: %q}}]}]}", foreign, second)))
	w.waitForReachability(pod, web.addrIn(first).Addr(), false)

	// An address in a prefix that no router advertises is dropped.
	ofGuest, ofPod := netip.MustParsePrefix("2001:db8:bad::7/64"), pod.addrIn(foreign)
	w.runIn(g.Netns, "ip", "addr", "add", ofGuest.String(), "dev", "eth0")
	w.runIn(pod.netns, "ip", "addr", "add", ofPod.String(), "dev", "net1")
	w.waitForRefusedIPv6(g.vm.pod, g.vm.port(), ofGuest)
	w.waitForRefusedIPv6(pod.pod, podnet.PortName("default/lan", "default", "client"), ofPod)
	w.must(w.checkNoPingReply(g.Netns, "-I", ofGuest.Addr().String(), server))
	w.must(w.checkNoPingReply(pod.netns, "-I", ofPod.Addr().String(), server))
	w.runIn(g.Netns, "ip", "addr", "del", ofGuest.String(), "dev", "eth0")
	w.runIn(pod.netns, "ip", "addr", "del", ofPod.String(), "dev", "net1")

	// A static address in an advertised prefix works.
	w.runIn(g.Netns, "ip", "addr", "add", "2001:db8:1::77/64", "dev", "eth0")
	w.waitForGuestIPv6(g, 2)
	w.waitForPing(g.Netns, "-I", "2001:db8:1::77", routerPrefix6.Addr().String())

	// A renumbered IPv6 prefix works, also with a privacy address.
	w.runIn(g.Netns, "sysctl", "-qw", "net.ipv6.conf.eth0.use_tempaddr=2")
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:2::1/64"))
	w.waitForPodIPv6(pod, first, second)
	w.waitForPodIPv6(web, first, second)
	var renumbered []netip.Prefix
	w.eventually(func() string {
		renumbered = slices.DeleteFunc(w.guestAddrs6(g), func(own netip.Prefix) bool { return own.Masked().String() != second })
		if len(renumbered) != 2 {
			return fmt.Sprintf("in the new prefix the guest has %v, want a stable and a privacy address", renumbered)
		}
		return ""
	})
	global := len(w.guestAddrs6(g)) - 1 // It may have got a privacy address in the old prefix too.
	w.waitForGuestIPv6(g, global)
	w.waitForPing(pod.netns, "-I", pod.addrIn(second).Addr().String(), server)
	for _, own := range renumbered {
		w.waitForPing(g.Netns, "-I", own.Addr().String(), server)
	}

	// The addresses and prefixes outlast a migration.
	g.vm = migrate(g.Guest, g.vm, worldNode{w, 0}, worldNode{w, 1}, "target")
	w.waitForGuestIPv6(g, global)
	w.runIn(g.Netns, "ip", "addr", "add", "2001:db8:2::78/64", "dev", "eth0")
	w.waitForGuestIPv6(g, global+1)
	w.assertNoEvent(g.vm.pod, "IPv6AddressRefused")

	w.assertNoEvent(web.pod, "IPv6AddressRefused")
}

// waitForRefusedIPv6 waits until the node has decided about an address, and checks that it has refused it.
func (w *world) waitForRefusedIPv6(pod *corev1.Pod, port string, addr netip.Prefix) {
	w.t.Helper()
	isAllowed := func() bool {
		return slices.Contains(strings.Fields(w.nbctl("lsp-get-port-security", port)), addr.Addr().String())
	}
	w.eventually(func() string {
		isRefusal := func(e corev1.Event) bool {
			return e.Reason == "IPv6AddressRefused" && strings.Contains(e.Message, addr.Addr().String())
		}
		if !isAllowed() && !slices.ContainsFunc(w.podEvents(pod), isRefusal) {
			return fmt.Sprintf("pod %s has no Event about %s", pod.Name, addr)
		}
		return ""
	})
	if e, _ := w.entry(pod, "default/lan"); isAllowed() || slices.Contains(e.Addrs, addr) {
		w.t.Fatalf("pod %s may send from %s", pod.Name, addr)
	}
}

// TestIPv6PrefixesOfQuietRouter has a router that advertises only when the test says so.
func TestIPv6PrefixesOfQuietRouter(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-range=2001:db8:5::100,2001:db8:5::1ff,64,10m"}}})
	w.enableIPv6(nil)
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:5::1/64"))
	g := w.startDualGuest("vm1", 0)
	router := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	router.mac = router.conn.LocalAddr().(*packet.Addr).HardwareAddr
	onLink := func(prefix string) []byte {
		return routerAdvertisementWithFlags(router.mac, netip.MustParsePrefix(prefix), 250, "")
	}
	w.waitForGuestIPv6(g, 0)

	// An address that is older than the first advertisement of its prefix works from then on.
	early := netip.MustParsePrefix("2001:db8:1::7/64")
	w.runIn(g.Netns, "ip", "addr", "add", early.String(), "dev", "eth0")
	w.waitForRefusedIPv6(g.vm.pod, g.vm.port(), early)
	w.send(router, broadcast, onLink("2001:db8:2::/64"))
	w.send(router, broadcast, onLink("2001:db8:1::/64"))
	w.waitForGuestIPv6(g, 1)

	// A DHCPv6 lease needs no advertised prefix.
	w.acquireGuestLease6(g, netip.MustParseAddr("2001:db8:5::1"))

	// The node remembers a prefix in which no workload has an address yet.
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))
	w.runIn(g.Netns, "ip", "addr", "add", "2001:db8:2::7/64", "dev", "eth0")
	w.waitForGuestIPv6(g, 3)

	// It solicits an advertisement that it has missed.
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.send(router, broadcast, onLink("2001:db8:3::/64"))
	w.must(w.StartNode(t.Context(), 0))
	router = w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, router.mac, router.addr) // It has no earlier frames.
	w.runIn(g.Netns, "ip", "addr", "add", "2001:db8:3::7/64", "dev", "eth0")
	isFromNode := func(frame []byte) bool {
		message, from, ok := ether.IPPayload(frame, ether.ProtocolICMPv6)
		return ok && len(message) > 0 && message[0] == ether.RouterSolicitation && from == podnet.LinkLocal(g.vm.mac)
	}
	if !w.waitForMarker(router, func() {}, isFromNode, func([]byte) {}) {
		t.Fatal("the node solicits no advertisement")
	}
	w.send(router, broadcast, onLink("2001:db8:3::/64"))
	w.waitForGuestIPv6(g, 4)
}

// TestIPv6LeaseThatNodeMissed has a guest use an address of a DHCPv6 server without asking for it, as after a restart with a stored
// lease. No router advertises the prefix.
func TestIPv6LeaseThatNodeMissed(t *testing.T) {
	t.Parallel()
	router := netip.MustParsePrefix("2001:db8:5::1/64")
	stored, foreign := netip.MustParsePrefix("2001:db8:5::a07/64"), netip.MustParsePrefix("2001:db8:bad::7/64")
	check := func(w *world) *dualGuest {
		g := w.startDualGuest("vm1", 0)
		w.waitForGuestIPv6(g, 0)
		w.runIn(g.Netns, "ip", "addr", "add", foreign.String(), "dev", "eth0")
		w.runIn(g.Netns, "ip", "addr", "add", stored.String(), "dev", "eth0")
		w.waitForRefusedIPv6(g.vm.pod, g.vm.port(), foreign)
		w.runIn(g.Netns, "ip", "addr", "del", foreign.String(), "dev", "eth0")
		w.waitForGuestIPv6(g, 1)
		w.waitForPing(g.Netns, "-I", stored.Addr().String(), router.Addr().String())
		return g
	}
	t.Run("dnsmasq", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-range=2001:db8:5::a00,2001:db8:5::aff,64,10m"}}})
		w.enableIPv6(nil)
		w.changePhysAddr("add", router)
		check(w)
	})
	t.Run("Kea", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t, site.Options{})
		w.enableIPv6(nil)
		w.changePhysAddr("add", router)
		kea, err := w.Lab.StartKea6(t.Context(), router.Masked(), time.Hour)
		w.must(err)
		check(w)
		if n := kea.Granted(stored.Addr()); n > 0 {
			t.Errorf("the server has written the lease of %s %d times", stored, n)
		}
	})
}

// TestRemedyForRefusedIPv6 follows the advice of the Event IPv6AddressRefused for a running guest.
func TestRemedyForRefusedIPv6(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.enableIPv6(nil)
	g := w.startDualGuest("vm1", 0)
	w.waitForGuestIPv6(g, 0)
	static := netip.MustParsePrefix("2001:db8:1::17/64")
	w.runIn(g.Netns, "ip", "addr", "add", static.String(), "dev", "eth0")
	w.waitForRefusedIPv6(g.vm.pod, g.vm.port(), static)
	w.apply(`apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: imported}
spec:
  network: {networkAttachmentDefinition: default/lan}
  namespaces: [default]
  ranges: [{addresses: "2001:db8:1::10-2001:db8:1::4f", subnet: "2001:db8:1::/64"}]
  adoption: {enabled: true}
`)
	w.waitForPing(g.Netns, "-I", static.Addr().String(), routerPrefix6.Addr().String())
	if !slices.ContainsFunc(w.podEvents(g.vm.pod), func(e corev1.Event) bool {
		return e.Reason == "IPv6AddressRefused" && strings.Contains(e.Message, "adoption.enabled")
	}) {
		t.Error("the Event doesn't name the setting that has helped")
	}
}

// TestFailedAddClosesPrefixSocket checks that the socket for router advertisements doesn't outlast its port.
func TestFailedAddClosesPrefixSocket(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.enableIPv6(nil)
	w.restartWithFault("error after do plug")
	pod, netns := w.newPod("web", 0)
	w.assertCallFails(0, w.Attach("ADD", pod, w.lan, netns), 999, "after do plug")
	w.eventually(func() string {
		sockets, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/packet", w.NodePID(0)))
		w.must(err)
		if slices.Contains(strings.Fields(string(sockets)), "-1") { // That is the index of a deleted interface.
			return "a packet socket has outlasted its interface:\n" + string(sockets)
		}
		return ""
	})
}
