//go:build lab && kernel

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCNIDHCPOnKernelDevices has our dhcp daemon serve the plugins vlan, ipvlan and vrf.
func TestCNIDHCPOnKernelDevices(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t, quickRenewal...)
	h.start()
	for _, c := range []struct {
		name string
		test func(*cniHost)
	}{{"vlan", (*cniHost).testVLAN}, {"ipvlan", (*cniHost).testIPVLAN}, {"vrf", (*cniHost).testVRF}} {
		t.Run(c.name, func(t *testing.T) {
			h.t = t
			c.test(h)
		})
	}
	h.t = t
	h.stopAndAssertSocketRemoved()
}

// testVLAN gives the host a device on which the physical network is the VLAN 100.
func (h *cniHost) testVLAN() {
	const trunk = `ip link add trunk up type veth peer name eth2 netns "$1"; ip link add trunk.100 link trunk up master "$2" type vlan id 100`
	h.must(runCommand(h.Lab.InPhys(h.t.Context(), "sh", "-ec", trunk, "sh", filepath.Base(h.Lab.NetnsPath("host")), h.Lab.Phys.Bridge)))
	h.runIn("host", "ip", "link", "set", "eth2", "up")
	conf := h.conf("macvlan", "eth2", map[string]any{"type": "vlan", "vlanId": 100})
	h.testLeaseLifecycle(conf, h.addNetns("of-vlan"))
}

// testIPVLAN also has two pods at a time, which share the MAC address of the host's device.
func (h *cniHost) testIPVLAN() {
	conf := func() map[string]any { return h.conf("macvlan", "eth0", map[string]any{"type": "ipvlan"}) }
	h.testLeaseLifecycle(conf(), h.addNetns("of-ipvlan"))

	pods := []leasedPod{h.attach(conf(), "first"), h.attach(conf(), "second")}
	if pods[0].mac != pods[1].mac || pods[0].addr.Equal(pods[1].addr) {
		h.t.Fatalf("the pods have %s and %s, and %s and %s; want one MAC address and two leases", pods[0].mac, pods[0].addr, pods[1].mac, pods[1].addr)
	}
	for _, pod := range pods {
		h.waitForRenewals(pod.addr, 2)
		h.assertPing(pod.netns, h.Lab.Phys.Gateway.String())
		h.detach(pod)
	}
	h.assertNoRecords()
}

// testVRF checks that a pod's routes stay in the table of its VRF when the server changes its address.
func (h *cniHost) testVRF() {
	pod, err := h.attachChain(pluginChain{name: "of-vrf", later: []string{`{"type":"vrf","vrfname":"blue","table":77}`}})
	h.must(err)
	gateway := h.Lab.Phys.Gateway.String()
	if routes := h.runIn(pod.netns, "ip", "route", "show", "vrf", "blue"); !strings.Contains(routes, "default via "+gateway) {
		h.t.Fatalf("the VRF has no default route:\n%s", routes)
	}
	want := h.ipv4Setup(pod.netns, pod.addr)
	// Where the daemon may bind the client port, as containerd 2 allows, its socket has to be in the VRF. Otherwise the
	// kernel would answer each of the server's ACKs with "port unreachable".
	h.runIn(pod.netns, "sh", "-c", "echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start")
	h.waitForRenewals(pod.addr, 2)
	before := h.runIn(pod.netns, "nstat", "-as", "IcmpOutDestUnreachs")
	h.waitForRenewals(pod.addr, 2)
	if counters := h.runIn(pod.netns, "nstat", "-as", "IcmpOutDestUnreachs"); counters != before {
		h.t.Errorf("the pod has rejected the server's replies:\n%s", counters)
	}

	pod.addr = net.IP{10, 1, 192, 21}
	h.must(os.WriteFile(h.reserved, fmt.Appendf(nil, "%s,%s\n", pod.mac, pod.addr), 0o644))
	h.must(h.Lab.DHCP.Reload())
	h.waitForIPv4Setup(pod.netns, pod.addr, want)
	h.waitForPing(pod.netns, "-I", "blue", gateway)
	h.detach(pod)
	h.assertNoRecords()
}

// waitForRenewals waits until the server has granted an address n more times.
func (h *cniHost) waitForRenewals(addr net.IP, n int) {
	h.t.Helper()
	h.waitForServerLog(fmt.Sprintf("DHCPACK(%s) %s ", h.Lab.Phys.Bridge, addr), h.ackCount(addr)+n)
}

// detach deletes a pod's interface, and waits for the RELEASE of its lease.
func (h *cniHost) detach(pod leasedPod) {
	h.t.Helper()
	released := fmt.Sprintf("DHCPRELEASE(%s) %s ", h.Lab.Phys.Bridge, pod.addr)
	before := strings.Count(h.Lab.DHCP.Log(), released)
	_, err := h.call("DEL", pod.conf, pod.netns)
	h.must(err)
	h.waitForServerLog(released, before+1)
}
