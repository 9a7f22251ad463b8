//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestNodeIsSilent checks that the node's IP stack sends nothing on the interfaces that the daemon creates, even
// with the sysctls of a router that filters nothing.
func TestNodeIsSilent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	nodeAddr := netip.MustParseAddr("192.0.2.1")
	w.runOnNode(0, "ip", "addr", "add", nodeAddr.String(), "dev", "lo")
	w.runOnNode(0, "sysctl", "-w", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0",
		"net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	pod := w.attachMember("default", "pod", 0, nil)
	w.must(w.Lab.InPhys(t.Context(), "ip", "link", "set", w.Lab.Phys.Bridge, "promisc", "on").Run())
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, net.HardwareAddr{2, 0, 0, 0, 0, 9}, w.Lab.Phys.Host(9))
	nodeEnd := w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id=default.lan_default_pod")

	// trace looks for DHCP servers from the node's port, which is up while it waits for their answers.
	traced := make(chan struct{})
	var provoking errgroup.Group
	provoking.Go(func() error { return provokeNode(outside, nodeAddr, traced) })
	provoking.Go(func() error { return provokeNode(pod.station, nodeAddr, traced) })
	w.waitForReport(0, w.traceArgs(pod.pod, 0), "DHCP server")
	close(traced)
	w.must(provoking.Wait())

	frames := w.receiveUntilMarker(pod.station, outside)
	port := discoverSender(frames, pod.mac)
	if port == nil {
		t.Fatal("the node's port has sent no DHCP message")
	}
	for _, frame := range frames {
		if bytes.Equal(frame[6:12], port) && !isToDHCPServer(frame) {
			t.Fatalf("the node's port has sent %x", frame)
		}
	}
	nodeEndMAC := strings.Fields(w.runOnNode(0, "ip", "-brief", "link", "show", nodeEnd))[2]
	for _, frame := range w.receiveUntilMarker(outside, pod.station) {
		if net.HardwareAddr(frame[6:12]).String() == nodeEndMAC {
			t.Fatalf("the node's end of the pod's interface has sent %x", frame)
		}
	}
	w.assertNoReleasePorts()
	if tables := w.runOnNode(0, "nft", "list", "tables"); strings.Contains(tables, "isolate") {
		t.Errorf("nftables still has %s", tables)
	}
}

// TestNodeSilencesOlderInterfaces has the interfaces as an older version leaves them. A veth stands in for an
// internal port of the kernel datapath, which stays for as long as ovs-vswitchd is down.
func TestNodeSilencesOlderInterfaces(t *testing.T) {
	t.Parallel()
	const port = "dhcp1123456789"
	w := newWorld(t, site.Options{})
	w.attachMember("default", "pod", 0, nil)
	nodeEnd := w.vsctl(0, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id=default.lan_default_pod")
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.runOnNode(0, "ip", "link", "add", port, "address", "02:11:23:45:67:89", "up", "type", "veth")
	w.runOnNode(0, "ip", "link", "set", nodeEnd, "arp", "on")
	w.runOnNode(0, "sysctl", "-w", "net.ipv6.conf."+nodeEnd+".disable_ipv6=0")
	w.runOnNode(0, "ip", "addr", "add", "fe80::1/64", "dev", nodeEnd)
	w.must(w.StartNode(t.Context(), 0))
	w.eventually(func() string { return w.runOnNode(0, "ip", "link", "show", "dev", port, "up") })
	w.eventually(func() string {
		got := w.runOnNode(0, "ip", "addr", "show", "dev", nodeEnd)
		if !strings.Contains(got, "NOARP") || strings.Contains(got, "inet6") {
			return "the node's end is not muted: " + got
		}
		return ""
	})
}

// provokeNode sends ARP requests for the node's address and pings to all IPv6 hosts, until stop is closed.
func provokeNode(from *station, node netip.Addr, stop <-chan struct{}) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, frame := range [][]byte{from.arpRequest(node), icmp6Frame(from.mac, netip.MustParseAddr("fe80::9"), []byte{128, 7: 0})} {
			if _, err := from.conn.WriteTo(frame, &packet.Addr{HardwareAddr: broadcast}); err != nil {
				return err
			}
		}
		select {
		case <-stop:
			return nil
		case <-tick.C:
		}
	}
}

// discoverSender returns the first sender of a message to DHCP servers that is not the pod; nil if there is none.
func discoverSender(frames [][]byte, pod net.HardwareAddr) net.HardwareAddr {
	for _, frame := range frames {
		if isToDHCPServer(frame) && !bytes.Equal(frame[6:12], pod) {
			return frame[6:12]
		}
	}
	return nil
}

func isToDHCPServer(frame []byte) bool {
	return isPacket(frame, netip.IPv4Unspecified(), broadcastIPv4, flow{syscall.IPPROTO_UDP, 68, 67})
}
