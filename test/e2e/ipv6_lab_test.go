// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/google/go-cmp/cmp"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestIPv6 has pods make IPv6 addresses of the prefixes that the site's router announces. OVN must follow.
func TestIPv6(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	t.Run("untagged", func(t *testing.T) {
		newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: routerAdvertisementArgs}}).testSLAAC()
	})
	t.Run("VLAN", func(t *testing.T) {
		newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, VLAN: 100, DNSMasqArgs: routerAdvertisementArgs}}).testSLAAC()
	})
}

func (w *world) testSLAAC() {
	t := w.t
	before := []map[string]string{w.snapshot(0), w.snapshot(1)}
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6SLAAC}})
	w.must(w.PutNetwork(w.lan))

	// An ADD doesn't wait for a router advertisement.
	web := w.startDualPod("web", 0, "lan")
	client := w.startDualPod("client", 1, `[{"name": "lan", "default-route": ["10.1.192.1"]}]`)
	w.waitForPodIPv6(web)
	w.waitForPodIPv6(client)

	const first, second = "2001:db8:1::/64", "2001:db8:2::/64"
	router := netip.MustParsePrefix("2001:db8:1::1/64")
	w.changePhysAddr("add", router)
	w.waitForPodIPv6(web, first)
	w.waitForPodIPv6(client, first)
	w.waitForReachability(web, router.Addr(), true)
	w.waitForReachability(client, web.addrIn(first).Addr(), true)
	w.testDefaultRoute6(web, client)

	// A pod must get its addresses even if a policy denies it everything from the start.
	w.apply(policyYAML("deny", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
	late := w.startDualPod("late", 1, "lan")
	w.waitForPodIPv6(late, first)
	w.waitForReachability(client, web.addrIn(first).Addr(), false)
	w.waitForReachability(late, router.Addr(), false)
	w.apply(policyYAML("allow", "{podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {app: client}}}]}], egress: [{}]}"))
	w.waitForReachability(client, web.addrIn(first).Addr(), true)
	w.waitForReachability(client, web.addr, true)
	w.waitForReachability(late, web.addrIn(first).Addr(), false)
	w.waitForReachability(late, router.Addr(), true)
	w.apply(policyYAML("allow", "{podSelector: {}, ingress: [{}], egress: [{}]}"))
	w.waitForReachability(late, client.addrIn(first).Addr(), true)
	w.testForgedAdvertisements(late, client)

	// The site gets another prefix while a node daemon is down. Another machine has the address that one of
	// the pods would make of that prefix.
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.runOnNode(0, "nft", "flush", "ruleset")
	w.runIn(late.netns, "sysctl", "-qw", "net.ipv6.conf.net1.dad_transmits=5") // a busy machine answers late
	w.changePhysAddr("add", netip.PrefixFrom(late.addrIn(second).Addr(), 128))
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:2::1/64"))
	w.waitForPodEvent(late.pod, "IPv6AddressDuplicate", late.addrIn(second).Addr().String())
	w.waitForPodIPv6(late, first)
	w.waitForPodIPv6(client, first, second)
	w.must(w.StartNode(t.Context(), 0))
	w.waitForPodIPv6(web, first, second)
	w.waitForReachability(web, client.addrIn(second).Addr(), true)
	if got := w.runOnNode(0, "nft", "list", "table", "netdev", "ovn-dhcp-ipam"); !strings.Contains(got, "drop") {
		t.Errorf("nftables after the daemon's start: %s", got)
	}

	// A pod loses an expired address. An address that somebody adds by hand never counts.
	const short = "2001:db8:3::/64"
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	outside.mac = outside.conn.LocalAddr().(*packet.Addr).HardwareAddr
	w.runIn(web.netns, "ip", "addr", "add", "2001:db8:2::bad/64", "dev", "net1", "nodad")
	for _, much := range []string{"::/0", "::/1", "8000::/1", "2001:db8:1::1/128"} {
		w.send(outside, broadcast, routerAdvertisementFrame(outside.mac, netip.MustParsePrefix(much), 200))
	}
	w.send(outside, broadcast, routerAdvertisementFrame(outside.mac, netip.MustParsePrefix(short), 30))
	w.waitForPodIPv6(web, first, second, short)
	w.waitForPodIPv6(web, first, second)
	w.waitForPodEvent(web.pod, "IPv6AddressChanged", web.addrIn(short).String())
	w.eventually(func() string {
		return cmp.Diff([]string{first, second, "fe80::/64"}, strings.Fields(w.runIn(web.netns, "sh", "-c", "ip -6 route show dev net1 | cut -d' ' -f1 | sort")))
	})
	again := w.callCNI(web.node, web.call)
	if len(again.IPs) != 3 {
		t.Errorf("a repeated ADD returns %v", again.IPs)
	}
	check := web.call
	check.Command, check.Config = "CHECK", w.confWith(map[string]any{"prevResult": again})
	w.callCNI(web.node, check)

	for _, p := range []*dualPod{web, client, late} {
		p.call.Command = "DEL"
		w.callCNI(p.node, p.call)
		w.must(w.Delete("pod", "default", p.pod.Name))
	}
	for i, n := range w.Lab.Nodes {
		w.waitForCleanup(i, before[i])
		if out, err := n.Command(t.Context(), "nft", "list", "chains").CombinedOutput(); err != nil || strings.Contains(string(out), "chain") {
			t.Errorf("nftables of %s: %s, %v", n.Name, out, err)
		}
	}
}

// TestDHCPv6 has a router that announces a prefix for SLAAC, and a DHCPv6 server that leases addresses of it.
// A pod must get the leased address, and both with the mode auto. It keeps the lease when its interface was down and
// when the node's daemon has ended, and has the server confirm it. A guest gets both addresses if it asks for them.
func TestDHCPv6(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--enable-ra", "--dhcp-range=::100,::1ff,constructor:br0,slaac,64,10m", "--ra-param=br0,4,1800"}}})
	before := w.snapshot(0)
	router := netip.MustParsePrefix("2001:db8:1::1/64")
	w.changePhysAddr("add", router)
	for _, mode := range []string{podnet.IPv6DHCP, podnet.IPv6Auto} {
		w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": mode}})
		w.must(w.PutNetwork(w.lan))
		var first netip.Addr
		for i := range 2 {
			pod := w.startDualPod("web-"+mode, 0, "lan")
			leased := w.waitForLease6(pod, router.Masked(), mode == podnet.IPv6Auto)
			w.waitForPing(pod.netns, "-I", leased.String(), router.Addr().String())
			w.waitForDHCPv6Messages("CONFIRM", func() {
				w.runIn(pod.netns, "ip", "link", "set", "net1", "down") // removes its IPv6 addresses
				w.runIn(pod.netns, "ip", "link", "set", "net1", "up")
			}, pod)
			w.eventually(func() string {
				if got := w.runIn(pod.netns, "ip", "-6", "addr", "show", "dev", "net1"); !strings.Contains(got, leased.String()) {
					return fmt.Sprintf("%s: after the link was down the pod has %s", mode, got)
				}
				return ""
			})
			if first.IsValid() && leased != first {
				t.Errorf("%s: the pod has %s, and had %s before it was made again", mode, leased, first)
			}
			if first = leased; i == 0 {
				w.waitForDHCPv6Messages("CONFIRM", func() {
					w.must(w.StopNode(0, syscall.SIGKILL))
					w.must(w.StartNode(t.Context(), 0))
				}, pod)
			}
			if i > 0 {
				w.runIn(pod.netns, "ip", "link", "del", "net1") // so that a RELEASE has to leave by the bridge
			}
			pod.call.Command = "DEL"
			w.callCNI(0, pod.call)
			w.eventually(func() string {
				released := strings.Count(w.Lab.DHCP.Log(), "DHCPRELEASE(br0) 00:03:00:01:"+pod.mac.String())
				if released <= i {
					return fmt.Sprintf("%s: of %d leases %d were released", mode, i+1, released)
				}
				return ""
			})
			w.must(w.Delete("pod", "default", pod.pod.Name))
			w.must(w.Lab.DelNetns(pod.netns))
		}
	}
	w.waitForCleanup(0, before)
	w.acquireGuestLease6(w.startDualGuest("vm1", 0), router.Addr())
}

// TestRouterFlags has a router announce a prefix beside a DHCPv6 server, to each of 32 pods with other flags. The flags
// and the network's configuration must decide which addresses a pod gets, and whether it is told a DNS server.
func TestRouterFlags(t *testing.T) {
	t.Parallel()
	dns := netip.MustParseAddr("2001:db8:1::53")
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{
		"--dhcp-range=::100,::1ff,constructor:br0,64,10m", "--dhcp-option=option6:dns-server,[" + dns.String() + "]",
	}}})
	prefix := netip.MustParsePrefix("2001:db8:1::/64")
	w.changePhysAddr("add", netip.PrefixFrom(prefix.Addr().Next(), 64))
	router := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	router.mac = router.conn.LocalAddr().(*packet.Addr).HardwareAddr
	type expected struct{ made, leased, told bool }
	type test struct {
		mode, flags string
		want        expected
		pod         *dualPod
	}
	var tests []*test
	for _, mode := range []string{podnet.IPv6Off, podnet.IPv6DHCP, podnet.IPv6SLAAC, podnet.IPv6Auto} {
		w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": mode}})
		w.must(w.PutNetwork(w.lan))
		for _, flags := range []string{"", "O", "A", "OA", "M", "MO", "MA", "MOA"} {
			has := func(flag string) bool { return strings.Contains(flags, flag) }
			auto := mode == podnet.IPv6Auto
			want := expected{made: has("A") && (auto || mode == podnet.IPv6SLAAC), leased: auto && has("M") || mode == podnet.IPv6DHCP}
			want.told = want.leased || auto && has("O")
			tests = append(tests, &test{mode, flags, want, w.startDualPod("web-"+mode+strings.ToLower(flags), 0, "lan")})
		}
	}
	check := func(test *test) string {
		e, _ := w.entry(test.pod.pod, "default/lan")
		got := expected{told: e.DHCP.Resolver != nil && slices.Equal(e.DHCP.Resolver.DNS, []netip.Addr{dns})}
		for _, a := range e.IPv6() {
			own := a == test.pod.addrIn(prefix.String())
			got.made, got.leased = got.made || own, got.leased || !own
		}
		if got != test.want {
			return fmt.Sprintf("%s with the flags %q: the pod has %+v, want %+v: %v", test.mode, test.flags, got, test.want, e.Addrs)
		}
		return ""
	}
	// The last ones take seconds to get all that they must get. The others have as long to get what they must not.
	for _, test := range tests {
		w.eventually(func() string {
			frame := routerAdvertisementWithFlags(router.mac, prefix, 200, test.flags)
			copy(frame, test.pod.mac) // the other pods must not hear it
			w.send(router, test.pod.mac, frame)
			heard := w.runIn(test.pod.netns, "ip", "-6", "route", "show", prefix.String(), "dev", "net1") != ""
			if !heard && test.mode != podnet.IPv6Off {
				return test.pod.pod.Name + " has not heard the router"
			}
			return ""
		})
	}
	for _, test := range tests {
		w.eventually(func() string { return check(test) })
	}
	for _, test := range tests {
		if wrong := check(test); wrong != "" {
			t.Error("later,", wrong)
		}
	}
}

// TestKeaDHCPv6 has a DHCPv6 server with leases of a few seconds, which is then away for longer than that. A policy
// denies the pod everything meanwhile.
func TestKeaDHCPv6(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: routerAdvertisementArgs}})
	router := netip.MustParsePrefix("2001:db8:1::1/64")
	w.changePhysAddr("add", router)
	kea, err := w.Lab.StartKea6(t.Context(), router.Masked(), 9*time.Second)
	w.must(err)
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6DHCP}})
	w.must(w.PutNetwork(w.lan))
	w.apply(policyYAML("deny", "{podSelector: {}, policyTypes: [Ingress, Egress]}")) // DHCPv6 must get through
	pod := w.startDualPod("web", 0, "lan")
	leased := func() (leased netip.Addr) {
		e, _ := w.entry(pod.pod, "default/lan")
		for _, a := range e.Addrs {
			if a.Addr().Is6() {
				leased = a.Addr()
			}
		}
		return leased
	}
	await := func(what string, is func() bool) {
		t.Helper()
		w.eventually(func() string {
			if !is() {
				return fmt.Sprintf("%s: the pod has %v", what, leased())
			}
			return ""
		})
	}
	await("a lease", func() bool { return leased().IsValid() })
	first := leased()
	if holder := kea.Holder(first); holder != "00:03:00:01:"+pod.mac.String() {
		t.Errorf("%s is leased to %q", first, holder)
	}
	w.runIn(pod.netns, "ip", "-6", "addr", "flush", "dev", "net1", "scope", "global")
	await("a flushed address that a renewal restores", func() bool {
		return strings.Contains(w.runIn(pod.netns, "ip", "-6", "addr"), first.String()+"/")
	})
	await("the restored address in the annotation", func() bool { return leased() == first })
	await("leases that are prolonged", func() bool { return kea.Granted(first) > 4 })
	if now := leased(); now != first {
		t.Errorf("the pod has %v, and had %v", now, first)
	}
	w.must(kea.Stop())
	await("a lease that has ended", func() bool { return !leased().IsValid() })
	w.must(kea.Start(t.Context()))
	await("another lease", func() bool { return leased().IsValid() })
	w.waitForReachability(pod, router.Addr(), false)
	w.deleteObject("MultiNetworkPolicy", "default", "deny")
	w.waitForReachability(pod, router.Addr(), true)
	last := leased()
	pod.call.Command = "DEL"
	w.callCNI(0, pod.call)
	await("a lease that is given back", func() bool { return kea.Holder(last) == "" })
	w.must(kea.Stop())
}

// testDefaultRoute6 checks that only a pod that asks for the router's default route gets it.
func (w *world) testDefaultRoute6(without, with *dualPod) {
	w.t.Helper()
	if got := w.runIn(without.netns, "ip", "-6", "route", "show", "default"); got != "" {
		w.t.Errorf("a default route without being asked for: %s", got)
	}
	w.eventually(func() string {
		route := w.runIn(with.netns, "ip", "-6", "route", "show", "default")
		e, _ := w.entry(with.pod, "default/lan")
		i := slices.IndexFunc(e.Gateways, netip.Addr.Is6)
		if i < 0 || !strings.Contains(route, e.Gateways[i].String()) {
			return fmt.Sprintf("default route %q, gateways %v", route, e.Gateways)
		}
		return ""
	})
}

// testForgedAdvertisements has a pod send what only a router, a DHCPv6 server or another pod may send. OVN must stop
// it.
func (w *world) testForgedAdvertisements(mallory, victim *dualPod) {
	w.t.Helper()
	own := podnet.LinkLocal(mallory.mac)
	advertise := func(n byte) []byte {
		return routerAdvertisementFrame(mallory.mac, netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 0xba, 0xd0, 0, n}), 64), 200)
	}
	hidden := advertise(2)
	// A hop-by-hop options header with 4 bytes of padding comes before the ICMPv6 header.
	hidden = slices.Concat(hidden[:20], []byte{0}, hidden[21:54], []byte{58, 0, 1, 4, 0, 0, 0, 0}, hidden[54:])
	hidden[19] += 8
	frames := map[string][]byte{
		"router advertisement":            advertise(1),
		"advertisement behind a header":   hidden,
		"redirect":                        icmp6Frame(mallory.mac, own, slices.Concat([]byte{137, 0, 0, 0, 0, 0, 0, 0}, own.AsSlice(), victim.addrIn("2001:db8:bad::/64").Addr().AsSlice())),
		"neighbor advertisement":          neighborAdvertisementFrame(mallory.mac, mallory.mac, victim.addrIn("2001:db8:1::/64").Addr()),
		"wish for another's address":      icmp6Frame(mallory.mac, netip.IPv6Unspecified(), slices.Concat([]byte{135, 0, 0, 0, 0, 0, 0, 0}, victim.addrIn("2001:db8:5::/64").Addr().AsSlice())),
		"DHCPv6 server's reply":           dhcp6Frame(mallory.mac, own, [2]uint16{547, 546}, "reply"),
		"a datagram like any other":       dhcp6Frame(mallory.mac, own, [2]uint16{9, 9}, "harmless"),
		"a datagram by another's address": dhcp6Frame(mallory.mac, victim.addrIn("2001:db8:1::/64").Addr(), [2]uint16{9, 9}, "forged"),
	}
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	receivers := map[string]*station{"the victim": victim.station, "the physical network": outside}
	w.sendAsIPv4(mallory, advertise(3))
	frames["advertisement that is said to be IPv4"] = advertise(3) // sent a second time, below
	marker := udpFrame(broadcast, mallory.mac, mallory.addr, broadcastIPv4, [2]uint16{9, 9}, "marker")
	harmless := []string{"a datagram like any other"}
	got := w.sendAndCollect(mallory.station, frames, marker, receivers, func(string, []byte) {}, harmless...)
	if diff := cmp.Diff(map[string][]string{"the victim": harmless, "the physical network": harmless}, got); diff != "" {
		w.t.Errorf("what arrives (-want +got):\n%s", diff)
	}
	if got := w.runIn(victim.netns, "ip", "-6", "addr", "show", "dev", "net1"); strings.Contains(got, "2001:db8:bad") {
		w.t.Errorf("the victim has believed it: %s", got)
	}
}

// sendAsIPv4 sends a frame, and tells the kernel that it is IPv4.
func (w *world) sendAsIPv4(p *dualPod, frame []byte) {
	w.t.Helper()
	w.must(ns.WithNetNSPath(w.Lab.NetnsPath(p.netns), func(ns.NetNS) error {
		ifi, err := net.InterfaceByName("net1")
		if err != nil {
			return err
		}
		conn, err := packet.Listen(ifi, packet.Raw, unix.ETH_P_IP, nil)
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err = conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]}); errors.Is(err, unix.ENOBUFS) {
			return nil // it was dropped
		}
		return err
	}))
}
