// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestOVNKubeNodeWithStockDHCP follows a pod that ovnkube-node attaches. The stock daemon doesn't set the broadcast
// flag, so Kea sends its OFFER to the offered address.
func TestOVNKubeNodeWithStockDHCP(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	kea, err := c.lab.StartKea(t.Context(), 16*time.Second)
	c.must(err)
	node := startOVNKubeNode(c)
	pod := c.createPod(metav1.ObjectMeta{Name: "web"})

	first := sandbox{pod, "first"}
	node.plug(first)
	c.checkNoSpoofing(first)
	addr := node.lease(first)
	c.checkPinned(first, addr)
	if got := kea.Holder(addr); got != podMAC {
		t.Errorf("Kea has leased %s to %q, want %s", addr, got, podMAC)
	}

	// The daemon logs a renewal when it has the ACK.
	renewals := func() int { return strings.Count(node.daemonLog(), "lease renewed") }
	before := renewals()
	await(t, "renewed through the pinned port", true, func() bool { return renewals() > before })

	// A new sandbox is another DHCP client, and finds the port pinned to the first one's address.
	node.del(first)
	second := sandbox{pod, "second"}
	next := node.add(second)
	if next == addr {
		t.Errorf("the new sandbox got %s again, so its port didn't have to open", addr)
	}
	c.checkPinned(second, next)

	node.del(second)
	c.must(c.api.Client.CoreV1().Pods("default").Delete(t.Context(), pod.Name, *metav1.NewDeleteOptions(0)))
	await(t, "the deleted pod's port", "", func() string { return c.portColumn(second, "name") })
}

func (c *cluster) portColumn(s sandbox, column string) string {
	return c.nbctl("--bare", "--columns="+column, "find", "Logical_Switch_Port", "name="+s.logicalPort())
}

// checkPinned checks that a pod reaches the gateway from addr, and from no other address.
func (c *cluster) checkPinned(s sandbox, addr netip.Addr) {
	c.t.Helper()
	for _, column := range []string{"addresses", "port_security"} {
		await(c.t, column, podMAC+" "+addr.String(), func() string { return c.portColumn(s, column) })
	}
	c.nbctl("--wait=hv", "sync")
	await(c.t, "gateway answers", true, func() bool { return c.reachesGateway(s, addr) })
	c.checkNoSpoofing(s)
}

func (c *cluster) checkNoSpoofing(s sandbox) {
	c.t.Helper()
	c.checkNoSpoofingOn(s, "net1")
}

func (c *cluster) checkNoSpoofingOn(s sandbox, device string) {
	c.t.Helper()
	other := c.lab.Phys.Host(77)
	prefix := netip.PrefixFrom(other, c.lab.Phys.Subnet.Bits()).String()
	c.run(c.lab.InNetns(c.t.Context(), s.id, "ip", "addr", "add", prefix, "dev", device))
	if c.reachesGateway(s, other) {
		c.t.Errorf("sandbox %s reaches the gateway from %s, which it hasn't leased", s.id, other)
	}
	c.run(c.lab.InNetns(c.t.Context(), s.id, "ip", "addr", "del", prefix, "dev", device))
}

func (c *cluster) reachesGateway(s sandbox, from netip.Addr) bool {
	return c.lab.InNetns(c.t.Context(), s.id, "ping", "-c1", "-W1", "-I", from.String(), c.lab.Phys.Gateway.String()).Run() == nil
}
