// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestIPv6Guest has guests that choose their IPv6 addresses themselves. They must reach pods and the router,
// keep their addresses in a migration, and get no address that somebody else has.
func TestIPv6Guest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: routerAdvertisementArgs}})
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6Auto}})
	w.must(w.PutNetwork(w.lan))
	const first = "2001:db8:1::/64"
	router := netip.MustParsePrefix("2001:db8:1::1/64")
	g, web := w.startDualGuest("vm1", 0), w.startDualPod("web", 1, "lan")
	w.waitForGuestIPv6(g, 0)
	w.changePhysAddr("add", router)
	w.waitForGuestIPv6(g, 1)
	w.waitForPodIPv6(web, first)
	own := w.guestAddrs6(g)
	w.waitForPing(g.Netns, router.Addr().String())
	w.waitForReachability(web, own[0].Addr(), true)
	w.waitForPing(g.Netns, web.addrIn(first).Addr().String())
	w.waitForPing(web.netns, own[1].Addr().String()+"%net1") // from link-local to link-local address

	// One policy denies all ingress, and another one then allows it from one peer.
	w.apply(policyYAML("deny", "{podSelector: {}, policyTypes: [Ingress]}"))
	w.waitForReachability(web, own[0].Addr(), false)
	w.apply(policyYAML("allow", "{podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}"))
	w.waitForReachability(web, own[0].Addr(), true)

	// Then it allows that peer's addresses, first those of one family.
	w.apply(policyYAML("allow", fmt.Sprintf("{podSelector: {}, ingress: [{from: [{ipBlock: {cidr: %s/32}}]}]}", web.addr)))
	w.waitForReachability(web, own[0].Addr(), false)
	w.waitForReachability(web, g.vm.addr.Addr(), true)
	w.apply(policyYAML("allow", fmt.Sprintf("{podSelector: {}, ingress: [{from: [{ipBlock: {cidr: %s/32}}, {ipBlock: {cidr: %q}}]}]}", web.addr, first)))
	w.waitForReachability(web, own[0].Addr(), true)
	w.waitForReachability(web, g.vm.addr.Addr(), true)
	w.apply(policyYAML("allow", "{podSelector: {}, ingress: [{}]}"))

	// The site gets another prefix while the node daemon is down.
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:2::1/64"))
	w.eventually(func() string {
		if own := w.guestAddrs6(g); len(own) != 3 {
			return fmt.Sprintf("the guest has %v", own)
		}
		return ""
	})
	w.must(w.StartNode(t.Context(), 0))
	w.waitForPing(g.Netns, "2001:db8:2::1")
	w.waitForGuestIPv6(g, 2)
	w.testGuestStealsIPv6(w.startDualGuest("mallory", 1), g, web)

	// The guest keeps its addresses when it migrates.
	g.vm = migrate(g.Guest, g.vm, worldNode{w, 0}, worldNode{w, 1}, "target")
	w.waitForGuestIPv6(g, 2)
	w.waitForReachability(web, own[0].Addr(), true)
}

// testGuestStealsIPv6 has a guest take addresses of a pod, of machines of the site and of another guest, and send what
// only a router or a DHCPv6 server may send. OVN must stop all of it.
func (w *world) testGuestStealsIPv6(mallory, victim *dualGuest, web *dualPod) {
	w.t.Helper()
	w.waitForGuestIPv6(mallory, 2)
	asked, silent := netip.MustParsePrefix("2001:db8:1::98/64"), netip.MustParsePrefix("2001:db8:1::99/64")
	w.changePhysAddr("add", asked)
	w.changePhysAddr("add", silent)
	pods := web.addrIn("2001:db8:1::/64")
	w.runIn(mallory.Netns, "ip", "addr", "add", asked.String(), "dev", "eth0")
	w.waitForPodEvent(mallory.vm.pod, "IPv6AddressDuplicate", asked.Addr().String())
	speak := func(as netip.Prefix) {
		w.runIn(mallory.Netns, "ip", "addr", "add", as.String(), "dev", "eth0", "nodad")
		_ = w.Lab.InNetns(w.t.Context(), mallory.Netns, "ping", "-c1", "-W1", "-I", as.Addr().String(), "2001:db8:1::"+fmt.Sprintf("%x", as.Addr().As16()[15])+"77").Run() // nobody answers
	}
	for _, as := range []netip.Prefix{silent, pods} {
		speak(as)
		w.waitForPodEvent(mallory.vm.pod, "IPv6AddressDuplicate", as.Addr().String())
	}
	guests := w.guestAddrs6(victim)[0]
	speak(guests)
	rejection := "AddressInUse"
	if w.hasZonePerNode() || w.ovnVersion() >= "25.03" {
		// From another zone, or with a newer OVN, the victim answers the node's probe like any host, so the controller isn't asked.
		rejection = "IPv6AddressDuplicate"
	}
	w.waitForPodEvent(mallory.vm.pod, rejection, guests.Addr().String())
	security := strings.Fields(w.nbctl("lsp-get-port-security", mallory.vm.port()))
	for _, stolen := range []netip.Prefix{asked, silent, pods, guests} {
		if slices.Contains(security, stolen.Addr().String()) {
			w.t.Errorf("the guest may speak from %s, which is another's", stolen)
		}
	}
	w.waitForReachability(web, guests.Addr(), true)
	w.waitForReachability(web, silent.Addr(), true)
	w.waitForPing(victim.Netns, pods.Addr().String())

	from := w.openStation(mallory.Netns, "eth0", mallory.vm.mac, mallory.vm.addr.Addr())
	own := podnet.LinkLocal(from.mac)
	frames := map[string][]byte{
		"router advertisement":      routerAdvertisementFrame(from.mac, netip.MustParsePrefix("2001:db8:bad::/64"), 200),
		"neighbor advertisement":    neighborAdvertisementFrame(from.mac, from.mac, pods.Addr()),
		"DHCPv6 server's reply":     dhcp6Frame(from.mac, own, [2]uint16{547, 546}, "reply"),
		"a datagram like any other": dhcp6Frame(from.mac, own, [2]uint16{9, 9}, "harmless"),
	}
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	marker := udpFrame(broadcast, from.mac, from.addr, broadcastIPv4, [2]uint16{9, 9}, "marker")
	harmless := []string{"a datagram like any other"}
	got := w.sendAndCollect(from, frames, marker, map[string]*station{"the pod": web.station, "the physical network": outside}, func(string, []byte) {}, harmless...)
	if diff := cmp.Diff(map[string][]string{"the pod": harmless, "the physical network": harmless}, got); diff != "" {
		w.t.Errorf("what arrives (-want +got):\n%s", diff)
	}
}
