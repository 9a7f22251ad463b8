//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestCompletedPod has a Job's pod complete before its DEL. The lease must be released, and the port must go,
// but not before the RELEASE has passed it.
func TestCompletedPod(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	pod, netns := w.newPod("job", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	now, err := w.GetPod("default", "job")
	w.must(err)
	now.Status.Phase = corev1.PodSucceeded
	w.must(w.PutPod(now))
	call.Command = "DEL"
	w.callCNI(0, call)
	w.waitForNoLease(pod)
	w.waitForCleanup(0, before)
	if n := strings.Count(w.Lab.DHCP.Log(), "DHCPRELEASE"); n < 1 || n > releaseTries {
		t.Errorf("the lease was released %d times", n)
	}
}

// TestReleaseByBridge deletes a pod's network namespace before its DEL. The RELEASE must leave through the
// bridge of the physical network, with the VLAN's tag.
func TestReleaseByBridge(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{VLAN: 100}})
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	w.must(w.Lab.DelNetns(netns))
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "web"))
	w.waitForNoLease(pod)
	w.waitForCleanup(0, before)
	w.assertNoReleasePorts()
}

// TestReleaseLater deletes a pod while the DHCP server is out of reach. The DEL must succeed. The lease must be
// released once the server can be reached, even if the daemon has crashed before that, and so must the IPv6 lease.
func TestReleaseLater(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: metricsArgs, Lab: lab.Options{DNSMasqArgs: []string{"--enable-ra", "--dhcp-range=::100,::1ff,constructor:br0,64,10m"}}})
	before := w.snapshot(0)
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:1::1/64"))
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6DHCP}})
	w.must(w.PutNetwork(w.lan))
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	mac, addr := resultAddresses(t, w.callCNI(0, call))
	w.eventually(func() string {
		if e, _ := w.entry(pod, "default/lan"); len(e.Addrs) < 2 {
			return fmt.Sprintf("the pod has no IPv6 lease: %v", e.Addrs)
		}
		return ""
	})
	w.setUplink("down")
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "web"))
	w.must(w.Lab.DelNetns(netns))
	if strings.Contains(w.Lab.DHCP.Log(), "DHCPRELEASE") || w.lease(mac.String()) == nil {
		t.Fatalf("the lease was given back though the server could not be reached:\n%s", w.Lab.DHCP.Log())
	}
	log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[0].Dir, "node.log"))
	w.must(err)
	if n := len(regexp.MustCompile(`(?m)can't release a lease yet.* no answer`).FindAll(log, -1)); n != 1 {
		t.Errorf("the DEL has tried %d times to release the lease, want once:\n%s", n, log)
	}
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_dhcp_pending_releases{family="IPv4"}`)
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.setUplink("up")
	w.must(w.StartNode(t.Context(), 0))
	w.waitForServerLog("DHCPRELEASE(br0) "+addr.Addr().String(), 1)
	w.waitForServerLog("DHCPRELEASE(br0) 00:03:00:01:"+mac.String(), 1)
	w.waitForNoLease(pod)
	w.eventually(func() string {
		if kept := w.records("leases"); len(kept) > 0 {
			return fmt.Sprintf("the daemon still has leases of %v", kept)
		}
		return ""
	})
	// The daemon checks the attachment's record every half minute, and at its start.
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(t.Context(), 0))
	w.waitForCleanup(0, before)
	w.assertNoReleasePorts()
	log, err = os.ReadFile(filepath.Join(w.Lab.Nodes[0].Dir, "node.log"))
	w.must(err)
	if strings.Contains(string(log), "constraint violation") || strings.Contains(string(log), "no such device or address") {
		t.Errorf("the two leases took each other's port on the bridge:\n%s", log)
	}
}

// TestSolicitUnanswered deletes a pod that has asked the DHCPv6 server, but can't hear its answers. The server must
// not have leased an address to it, since nobody could give that back.
func TestSolicitUnanswered(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--enable-ra", "--dhcp-range=::100,::1ff,constructor:br0,64,10m"}}})
	w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:1::1/64"))
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6DHCP}})
	w.must(w.PutNetwork(w.lan))
	const mute = "add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out udp sport 547 drop"
	w.must(runCommand(w.Lab.InPhys(t.Context(), "nft", mute)))
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	w.waitForServerLog("DHCPSOLICIT(br0)", 1)
	call.Command = "DEL"
	w.callCNI(0, call)
	if leases, err := w.Lab.DHCP.Leases6(); len(leases) > 0 || err != nil {
		t.Errorf("the server has the leases %v (%v)", leases, err)
	}
}

// watchForDevice returns a function that waits until node 0 gets a device whose name has this prefix. It uses the
// kernel's notifications, because polling could miss a device that exists for less than a second.
func (w *world) watchForDevice(prefix string) (await func()) {
	w.t.Helper()
	var changes *nl.NetlinkSocket
	w.must(ns.WithNetNSPath(w.Lab.Nodes[0].Netns(), func(ns.NetNS) (err error) {
		changes, err = nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK)
		return err
	}))
	w.t.Cleanup(changes.Close)
	w.must(changes.SetReceiveTimeout(new(unix.NsecToTimeval(waitTimeout.Nanoseconds()))))
	isWanted := func(m syscall.NetlinkMessage) bool {
		link, err := netlink.LinkDeserialize(nil, m.Data)
		w.must(err)
		return m.Header.Type == unix.RTM_NEWLINK && strings.HasPrefix(link.Attrs().Name, prefix)
	}
	return func() {
		w.t.Helper()
		for {
			messages, _, err := changes.Receive()
			if err != nil {
				w.t.Fatalf("wait for a device whose name begins with %q: %v", prefix, err)
			}
			if slices.ContainsFunc(messages, isWanted) {
				return
			}
		}
	}
}

// TestReleaseInterrupted ends ovs-vswitchd while a RELEASE is on its way through the bridge of the physical network.
// Nothing that was made for the RELEASE may be left, and the lease must be released in the end.
func TestReleaseInterrupted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	before := w.snapshot(0)
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "web"))
	w.must(w.Lab.DelNetns(netns))
	w.setUplink("down") // the DHCP server doesn't answer, so the port for the RELEASE stays for a while
	call.Command = "DEL"
	awaitDevice := w.watchForDevice("dhcp")
	deleted := make(chan error)
	go func() {
		_, err := w.CNI(t.Context(), 0, call)
		deleted <- err
	}()
	device := func() bool {
		links, err := w.Lab.Nodes[0].Links()
		w.must(err)
		return slices.ContainsFunc(links, func(name string) bool { return strings.HasPrefix(name, "dhcp") })
	}
	awaitDevice()
	start, err := w.Lab.Kill("node1/ovs-vswitchd")
	w.must(err)
	w.must(<-deleted)
	w.eventually(func() string {
		if device() {
			return "the device of the port for the RELEASE is left"
		}
		return ""
	})
	w.must(start())
	w.setUplink("up")
	w.waitForNoLease(pod)
	w.waitForCleanup(0, before)
}

// TestSuccessorKeepsLease makes a pod again on another node before the former node could release its lease. The
// former node must not release it any more, since the new pod has it.
func TestSuccessorKeepsLease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	pod, netns := w.newPod("web", 0)
	call := w.Attach("ADD", pod, w.lan, netns)
	mac := w.callCNI(0, call).Interfaces[1].Mac
	// The first node is cut off, and its pod with it.
	w.setUplink("down")
	call.Command = "DEL"
	w.callCNI(0, call)
	w.must(w.Delete("pod", "default", "web"))
	successor := w.Pod("default", "web", 1, "uid-successor")
	w.must(w.PutPod(successor))
	w.callCNI(1, w.Attach("ADD", successor, w.lan, w.addNetns("successor")))
	w.setUplink("up")
	w.eventually(func() string {
		records, err := filepath.Glob(filepath.Join(w.StateDir(0), "*", "*.json"))
		w.must(err)
		if len(records) > 0 {
			return fmt.Sprintf("records are left: %v", records)
		}
		return ""
	})
	w.attachMember("default", "later", 0, nil) // the server has handled any earlier RELEASE then
	if log := w.Lab.DHCP.Log(); strings.Contains(log, "DHCPRELEASE") || w.lease(mac) == nil {
		t.Errorf("the lease of the new pod was released:\n%s", log)
	}
}

// TestSandboxGone deletes a pod's network namespace without a DEL while the node daemon is down. At its start,
// the daemon must undo the ADD and release the lease. Another pod must keep what it has.
func TestSandboxGone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	stays, home := w.newPod("stays", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", stays, w.lan, home)))
	before := w.snapshot(0)
	gone, netns := w.newPod("gone", 0)
	w.callCNI(0, w.Attach("ADD", gone, w.lan, netns))
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.Lab.DelNetns(netns))
	w.waitForCleanup(0, map[string]string{"links": before["links"]}) // the kernel deletes them a bit later
	w.must(w.StartNode(t.Context(), 0))
	w.waitForCleanup(0, before)
	w.assertNoReleasePorts()
	w.waitForNoLease(gone)
	if e, ok := w.entry(gone, "default/lan"); ok {
		t.Errorf("annotation entry %+v is left", e)
	}
	w.waitForPodAddress(stays, home, addr)
}

// TestLeftoverReleasePortIsRemoved has an internal port on the bridge that a former daemon made for a RELEASE and
// didn't remove. At its start, the daemon must remove this port and no other.
func TestLeftoverReleasePortIsRemoved(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.vsctl(0, "add-port", "br-ex", "others", "--", "set", "Interface", "others", "type=internal", "external_ids:purpose=release")
	before := w.snapshot(0)
	w.vsctl(0, "add-port", "br-ex", "dhcp0123456789", "--", "set", "Interface", "dhcp0123456789", "type=internal", "external_ids:ovn-dhcp-ipam/purpose=dhcp")
	// ovs-vswitchd has left the device of another such port, which is gone from the database.
	for _, args := range []string{"tuntap add mode tap dev dhcp1123456789", "link set dhcp1123456789 address 02:11:23:45:67:89"} {
		if out, err := w.Lab.Nodes[0].Command(t.Context(), "ip", strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", args, err, out)
		}
	}
	w.must(w.StartNode(t.Context(), 0))
	w.waitForCleanup(0, before)
	w.assertNoReleasePorts()
	if ports := w.vsctl(0, "list-ports", "br-ex"); !strings.Contains(ports, "others") {
		t.Errorf("another's port was removed, there are: %s", ports)
	}
}
