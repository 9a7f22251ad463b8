//go:build lab && kernel

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// The tests with the build tag kernel need the kernel's datapath or devices that not every kernel has. test/kernel runs them.

// TestTaggedVLAN follows a pod on a tagged VLAN through lease, renewal and release. The kernel's datapath takes the tag
// off the server's replies, and Linux 5.10 then still shows the tag's value to a packet filter.
func TestTaggedVLAN(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: metricsArgs, Lab: lab.Options{VLAN: 100, DNSMasqArgs: quickRenewalArgs}})
	w.testLeaseLifecycle()
}

// TestUplinkDevices has a bond and a VLAN device as the port of the physical network's bridge. A lease must also be
// released through that bridge, when the pod's interface is gone.
func TestUplinkDevices(t *testing.T) {
	t.Parallel()
	for uplink, vlan := range map[lab.Uplink]int{lab.UplinkBond: 100, lab.UplinkVLAN: 0} {
		t.Run(string(uplink), func(t *testing.T) {
			w := newWorld(t, site.Options{NodeArgs: metricsArgs, Lab: lab.Options{Uplink: uplink, VLAN: vlan, DNSMasqArgs: quickRenewalArgs}})
			if shown := w.runOnNode(0, "ip", "-oneline", "link", "show", "type", string(uplink)); !strings.Contains(shown, "master ovs-system") {
				t.Fatalf("Open vSwitch has no port of the type %s: %q", uplink, shown)
			}
			w.testLeaseLifecycle()

			pod, netns := w.newPod("gone", 0)
			w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
			w.must(w.Lab.DelNetns(netns))
			w.callCNI(0, w.Attach("DEL", pod, w.lan, netns))
			w.waitForNoLease(pod)
			w.assertNoReleasePorts()
		})
	}
}

// TestRulesAtNodeEnd checks that the rules at the node's end of an interface hold without those in the pod, which
// the pod may delete and which Linux lacks before 5.16. The daemon then has no reason to warn.
func TestRulesAtNodeEnd(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6SLAAC}})
	w.must(w.PutNetwork(w.lan))
	sender, receiver := w.startDualPod("sender", 0, "lan"), w.startDualPod("receiver", 0, "lan")
	frames := map[string][]byte{"advertisement": routerAdvertisementFrame(sender.mac, netip.MustParsePrefix("2001:db8:bad::/64"), 200)}
	marker := udpFrame(broadcast, sender.mac, sender.addr, broadcastIPv4, [2]uint16{9, 9}, "marker")
	arrives := func() bool {
		return len(w.sendAndCollect(sender.station, frames, marker, map[string]*station{"receiver": receiver.station}, func(string, []byte) {})) > 0
	}
	for line := range strings.Lines(w.Logs()) {
		if strings.Contains(line, "can't fully restrict") {
			t.Errorf("the daemon warns of missing rules: %s", line)
		}
	}

	w.must(w.StopNode(0, syscall.SIGTERM)) // it would restore the rules
	w.runIn(sender.netns, "nft", "flush", "ruleset")
	if arrives() {
		t.Error("a router advertisement passes the node's end")
	}
	var b disguise.Builder
	for port, p := range map[uint16]disguise.Path{
		68:  {FromMAC: sender.mac, ToMAC: receiver.mac, From: sender.addr, To: receiver.addr},
		546: {FromMAC: sender.mac, ToMAC: receiver.mac, From: podnet.LinkLocal(sender.mac), To: podnet.LinkLocal(receiver.mac)},
	} {
		when := "to " + p.To.String()
		w.waitForDatagrams(when, sender.station, receiver.station, slices.Concat(b.Ordinary(p, 9), b.FromNode(p)))
		w.assertDatagramsDropped(when, sender.station, receiver.station,
			slices.Concat(b.Ordinary(p, port), b.Unusual(p, port), b.Hidden(p, port), b.Tagged(p, port), b.FromRelay(p), b.Forged(p), b.FromClient(p), b.TooLong(p)))
	}
	w.runOnNode(0, "nft", "flush", "ruleset")
	poll.Eventually(t, poll.True("the advertisement to pass without any rules", arrives))
}

// testLeaseLifecycle attaches a pod, awaits a renewal of its lease, and deletes it. The site must be measured and
// renewing.
func (w *world) testLeaseLifecycle() {
	w.t.Helper()
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	w.assertPing(netns, w.Lab.Phys.Gateway.String())
	w.assertKernelForwards(netns)
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_dhcp_renewals_total{family="IPv4",result="prolonged"}`)
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
}
