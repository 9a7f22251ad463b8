// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestDisguisedFrames checks that a pod can't send to the ports of DHCP clients in fragments, behind other headers or
// with VLAN tags, that it can't forge messages to DHCP servers, and that large datagrams to other ports pass.
func TestDisguisedFrames(t *testing.T) {
	t.Parallel()
	t.Run("localnet", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t, site.Options{})
		w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6SLAAC}})
		w.must(w.PutNetwork(w.lan))
		from, to := w.startDualPod("sender", 0, "lan"), w.startDualPod("receiver", 0, "lan")
		w.waitForPodIPv6(from)
		w.waitForPodIPv6(to)
		own := podnet.LinkLocal(from.mac)
		w.testDisguisedFrames(from.station, to.station, from.netns,
			disguise.Path{FromMAC: from.mac, ToMAC: to.mac, From: own, To: podnet.LinkLocal(to.mac)},
			disguise.Path{FromMAC: from.mac, ToMAC: net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}, From: own, To: netip.IPv6LinkLocalAllNodes()})
	})
	t.Run("layer2", func(t *testing.T) {
		t.Parallel()
		w := newOverlay(t, site.Options{Lab: lab.Options{OverlayGateways: 1}})
		w.joinOverlay()
		from, to := w.attachMember("default", "sender", 0, nil), w.attachMember("default", "receiver", 0, nil)
		w.testDisguisedFrames(from.station, to.station, "sandbox-default-sender")
	})
}

// testDisguisedFrames sends datagrams by IPv4 and on further paths, first without conntrack and then with it. netns is
// the sender's.
func (w *world) testDisguisedFrames(from, to *station, netns string, paths ...disguise.Path) {
	w.t.Helper()
	subnet := from.addr.As4()
	subnet[3] = 255
	paths = append(paths,
		disguise.Path{FromMAC: from.mac, ToMAC: to.mac, From: from.addr, To: to.addr},
		disguise.Path{FromMAC: from.mac, ToMAC: broadcast, From: from.addr, To: netip.AddrFrom4(subnet)})
	var b disguise.Builder
	check := func(when string, tracked bool) {
		w.nbctl("--wait=hv", "sync")
		for _, p := range paths {
			port, more := uint16(68), []disguise.Datagram(nil)
			if p.From.Is6() {
				port, more = 546, slices.Concat(b.LongChain(p, 546), b.ICMPv6(p, 134), b.ICMPv6(p, 136))
			}
			large := b.Ordinary(p, 9)
			if tracked && p.From.Is6() {
				large = large[:1] // the userspace datapath's conntrack loses fragments with destination options
			}
			w.waitForDatagrams(when, from, to, slices.Concat(large, b.Whole(p, 9), b.FromNode(p)))
			w.assertDatagramsDropped(fmt.Sprintf("%s, to %s", when, p.To), from, to,
				slices.Concat(b.Ordinary(p, port), b.Unusual(p, port), b.Whole(p, port), b.Hidden(p, port), b.Tagged(p, port), b.FromRelay(p), b.Forged(p), b.FromClient(p), b.TooLong(p), more))
		}
	}
	check("without conntrack", false)
	w.apply(policyYAML("allow", "{podSelector: {}, policyTypes: [Ingress, Egress], ingress: [{}], egress: [{}]}"))
	w.eventually(func() string {
		if w.nbctl("--bare", "--columns=_uuid", "find", "ACL", "priority=1001", "external_ids:gress-index=0") == "" {
			return "the policy has no ACLs yet"
		}
		return ""
	})
	check("with conntrack", true)

	// OVN alone drops fragments to all hosts. With the userspace datapath, only the rules in the pod are in effect.
	w.must(w.StopNode(0, syscall.SIGTERM)) // it would restore them
	w.runIn(netns, "nft", "flush", "ruleset")
	all := disguise.Path{FromMAC: from.mac, ToMAC: broadcast, From: from.addr, To: broadcastIPv4}
	w.assertDatagramsDropped("without the pod's rules", from, to, slices.Concat(b.Ordinary(all, 68), b.Unusual(all, 68), b.Tagged(all, 68)))

	// A daemon that starts adds the rules where they are missing, as after an upgrade.
	w.must(w.StartNode(w.t.Context(), 0))
	w.eventually(func() string {
		if !strings.Contains(w.runIn(netns, "nft", "list", "ruleset"), "drop") {
			return "the pod has no rules"
		}
		return ""
	})
	w.assertDatagramsDropped("after a restart", from, to, slices.Concat(b.Ordinary(paths[0], 68), b.FromRelay(paths[0])))
}
