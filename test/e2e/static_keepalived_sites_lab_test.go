// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// leasedExample returns the example with two guests that lease their addresses.
func (w *world) leasedExample() vrrpExample {
	e := w.vrrpExample()
	for _, m := range e.machines {
		delete(m.Annotations, selection.StaticAnnotation)
	}
	return e
}

// TestSiteKeepalived runs variants of TestKeepalived's example, each on a site of its own.
func TestSiteKeepalived(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	for name, run := range map[string]func(a, b worldNode){
		"open ports":       testVRRPOnOpenPorts,
		"OVN answers":      testVRRPAnswered,
		"learn all":        testVRRPLearning,
		"unicast":          testVRRPByUnicast,
		"VRRP over IPv6":   testVRRPOverIPv6,
		"no rule for VRRP": testVRRPDenied,
		"no daemons":       testVRRPWithoutDaemons,
		"vmac_xmit_base":   testVRRPFromBase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, vrrpOptions(2))
			run(worldNode{w, 0}, worldNode{w, 1})
		})
	}
	t.Run("zones", func(t *testing.T) {
		t.Parallel()
		a, b := startTwoZonesWith(t, vrrpOptions(1))
		a.enableIPv6(nil)
		b.lan = a.lan
		bootGroup(a.vrrpExample(), a, b).testFailovers(10)
	})
}

// testVRRPOnOpenPorts has no IPv6, which guests don't get with learn: off.
func testVRRPOnOpenPorts(a, b worldNode) {
	a.lan = a.lanWith(map[string]any{"learn": podnet.LearnOff})
	a.must(a.PutNetwork(a.lan))
	e := a.leasedExample()
	e.virtual = e.virtual[:1]
	e.config = strings.Replace(e.config, "2001:db8:1::30/128", "", 1)
	for _, m := range e.machines {
		requestStaticAddresses(m.Annotations, nil, podnet.Texts(e.virtual))
	}
	g := bootGroup(e, a, b)
	g.testFailovers(10)
	if entry, _ := a.entry(g.master.pod, "default/lan"); entry.DHCP.State != podnet.StateOpen {
		a.t.Errorf("the port's state is %q", entry.DHCP.State)
	}
	g.useVirtualMAC()
}

func testVRRPAnswered(a, b worldNode) {
	a.enableIPv6(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6Auto, "answer": "ovn"}})
	g := bootGroup(a.leasedExample(), a, b)
	g.testFailovers(10)
	g.useVirtualMAC()
}

func testVRRPLearning(a, b worldNode) {
	a.enableIPv6(map[string]any{"learn": podnet.LearnAll})
	bootGroup(a.leasedExample(), a, b).testFailovers(10)
}

func testVRRPWithoutDaemons(a, b worldNode) {
	a.enableIPv6(nil)
	g := bootGroup(a.vrrpExample(), a, b)
	g.start()
	g.waitForAnswers()
	g.failOver(false)
	a.must(a.StopController(0, syscall.SIGKILL))
	a.must(a.StopNode(a.node, syscall.SIGKILL))
	a.must(a.StopNode(b.node, syscall.SIGKILL))
	g.failOver(false)
	g.failOver(true)
}

// testVRRPByUnicast needs an egress rule for the other members, and none for the multicast group.
func testVRRPByUnicast(a, b worldNode) {
	a.enableIPv6(nil)
	e := a.vrrpExample()
	e.policy = strings.Replace(e.policy, "ipBlock: {cidr: 224.0.0.18/32}", "podSelector: {matchLabels: {app: proxy}}", 1)
	g := bootGroup(e, a, b)
	g.master.config = withSettings(e.config, "unicast_peer {", g.backup.own.Addr().String(), "}")
	g.backup.config = withSettings(e.config, "unicast_peer {", g.master.own.Addr().String(), "}")
	g.testFailovers(10)
}

// testVRRPOverIPv6 advertises from link-local addresses, which no selector matches.
func testVRRPOverIPv6(a, b worldNode) {
	a.enableIPv6(nil)
	e := a.vrrpExample()
	e.virtual = e.virtual[1:]
	e.config = strings.NewReplacer("10.1.192.30/32", "2001:db8:1::30/128", "2001:db8:1::30/128", "").Replace(e.config)
	e.policy = strings.Replace(e.policy, "224.0.0.18/32", `"ff02::12/128"`, 1)
	g := bootGroup(e, a, b)
	g.startTwoMasters()
	e.policy = strings.Replace(e.policy, "- from: # the clients\n", "- from:\n    - ipBlock: {cidr: \"fe80::/64\"}\n", 1)
	a.apply(e.policy)
	g.waitForHolders(g.master)
	for i := range 10 {
		g.failOver(i%3 == 2)
	}
}

// startTwoMasters starts keepalived in both guests, and waits until the backup has taken over since it hears no master.
func (g *vrrpGroup) startTwoMasters() {
	g.t.Helper()
	g.priority++
	g.startKeepalived(g.master.keepalived, g.master.withPriority(g.priority))
	g.waitForHolders(g.master)
	g.startKeepalived(g.backup.keepalived, g.backup.config)
	g.waitForHolders(g.master, g.backup)
}

// testVRRPDenied shows that each of the example's two rules for VRRP is needed.
func testVRRPDenied(a, b worldNode) {
	a.enableIPv6(nil)
	e := a.vrrpExample()
	g := bootGroup(e, a, b)
	g.start()
	for rule, other := range map[string]string{"224.0.0.18/32": "224.0.0.19/32", "        matchLabels: {app: proxy}": "        matchLabels: {app: nobody}"} {
		a.apply(strings.Replace(e.policy, rule, other, 1))
		g.waitForHolders(g.master, g.backup)
		a.apply(e.policy)
		g.waitForHolders(g.master)
	}
}

// testVRRPFromBase has VRRP itself pass, while the master's ARP is from the virtual MAC address.
func testVRRPFromBase(a, b worldNode) {
	a.enableIPv6(nil)
	e := a.vrrpExample()
	e.virtual = e.virtual[:1]
	e.config = withSettings(e.config, "use_vmac", "vmac_xmit_base")
	g := bootGroup(e, a, b)
	g.start()
	a.waitForPodEvent(g.master.pod, watcher.ReasonVirtualMAC, "vmac_xmit_base")
	if err := a.checkNoPingReply(physicalNetwork, e.virtual[0].String()); err != nil {
		a.t.Errorf("the virtual IP must not answer: %v", err)
	}
	g.waitForHolders(g.master)
}
