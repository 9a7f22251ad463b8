//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// enableIPv6WithPolicy gives the network IPv6, and a policy, with which OVN lets router advertisements pass.
func (w *world) enableIPv6WithPolicy() {
	w.t.Helper()
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6Auto}})
	w.must(w.PutNetwork(w.lan))
	w.apply(policyYAML("allow", "{podSelector: {}, ingress: [{}]}"))
}

// assertAdvertisementDropped checks that a guest's datagram reaches the physical network, and that its router
// advertisement doesn't.
func (w *world) assertAdvertisementDropped(g *lab.Guest, v *vm) {
	w.t.Helper()
	w.nbctl("--wait=hv", "sync")
	from := w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr())
	frames := map[string][]byte{
		"router advertisement": routerAdvertisementFrame(v.mac, netip.MustParsePrefix("2001:db8:bad::/64"), 200),
		"datagram":             dhcp6Frame(v.mac, podnet.LinkLocal(v.mac), [2]uint16{9, 9}, "harmless"),
	}
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	marker := udpFrame(broadcast, v.mac, from.addr, broadcastIPv4, [2]uint16{9, 9}, "marker")
	got := w.sendAndCollect(from, frames, marker, map[string]*station{"outside": outside}, func(string, []byte) {}, "datagram")
	if diff := cmp.Diff([]string{"datagram"}, got["outside"]); diff != "" {
		w.t.Errorf("frames on the physical network (-want +got):\n%s", diff)
	}
}

// TestRenamedInterface has KubeVirt rename a veth, and the interface of a virtual function. The filters must hold
// from the start and over a restart of the daemon, and no call may take the dummy for the interface.
func TestRenamedInterface(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	n := newNIC(t, representor)
	w := n.w
	w.enableIPv6WithPolicy()
	n.runOnNode("ethtool", "-K", "vf0", "tx", "off")
	before := w.snapshot(0)
	for name, network := range map[string]site.Network{"veth": w.lan, "function": w.lanWith(map[string]any{"deviceID": vfAddress})} {
		t.Log(name)
		m := w.machineOnLAN(name)
		v := w.addNIC(w.prepareSandbox(m, w.putLauncher(m, 0), 0), "nic1", network)
		g := w.startGuest(v)
		w.waitForDHCPEvent(g, v.addr, "bound", 1)
		w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
		w.assertAdvertisementDropped(g, v)

		w.must(w.StopNode(0, syscall.SIGKILL))
		w.must(w.StartNode(t.Context(), 0))
		if got := w.callCNI(0, v.call).IPs[0].Address.String(); got != v.addr.String() {
			t.Errorf("repeated ADD = %s, want %s", got, v.addr)
		}
		v.call.Command = "CHECK"
		w.callCNI(0, v.call)
		w.assertAdvertisementDropped(g, v)

		w.must(g.Stop(t.Context()))
		v.call.Command = "DEL"
		w.callCNI(0, v.call)
		w.must(w.Delete("pod", "default", v.pod.Name))
	}
	n.assertBackOnNode()
	n.runOnNode("ip", "link", "del", "vf0")
	if got := n.runOnNode("ip", "link"); strings.Contains(got, "rep0") {
		t.Errorf("vf0 on the node was not the representor's function: %s", got)
	}
	delete(before, "links")
	w.waitForCleanup(0, before)
}
