// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestApplianceInUserNamespace starts an appliance where newer kernels reject the rules that change frames.
func TestApplianceInUserNamespace(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{
		NodeArgs:       metricsArgs,
		ControllerArgs: []string{"--static-ranges", "[{network: lan, routedPrefixes: [10.8.0.0/16], subnet: 10.1.192.0/24, namespaces: [default]}]"},
	})
	observer := w.attachMember("default", "observer", 0, nil)
	pod := w.podWithStaticAddresses("default", "router", 0, "", "")
	asksForPrivileges(pod)
	w.must(w.PutPod(pod))
	netns := w.addNetnsOfOtherUser("sandbox-router")
	mac, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))

	forged, err := dhcpv4.NewDiscovery(stationMAC(1), dhcpv4.WithBroadcast(true))
	w.must(err)
	w.assertOnlyAllowedArrive(w.openStation(netns, "net1", mac, addr.Addr()), observer.station, map[string][]byte{
		"allowed":                   udpFrame(broadcast, mac, addr.Addr(), broadcastIPv4, [2]uint16{9, 9}, "own address"),
		"another client's DISCOVER": udpFrame(broadcast, mac, netip.IPv4Unspecified(), broadcastIPv4, [2]uint16{68, 67}, string(forged.ToBytes())),
	})

	const write = "add table netdev probe; add chain netdev probe probe; add rule netdev probe probe ether daddr set 02:00:00:00:00:01"
	if w.Lab.InNetns(t.Context(), netns, "nft", write).Run() == nil {
		t.Log("this kernel accepts all rules in a user namespace")
		w.assertNoEvent(pod, podevent.FiltersNotInstalled)
		return
	}
	w.waitForPodEvent(pod, podevent.FiltersNotInstalled, "hostUsers: false")
	w.waitForReport(0, w.traceArgs(pod, 0), "FAILED   node filters", "the other rules apply")
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_node_unfiltered_attachments{physical_network="physnet"}`)
	w.waitForReport(0, []string{"status", "--problems", w.sourceFlag}, podevent.FiltersNotInstalled)

	remedied := w.startRouterPod("remedied", asksForPrivileges)
	if out := w.waitForReport(0, w.traceArgs(remedied.pod, 0), "CNI CHECK"); strings.Contains(out, "node filters") {
		t.Errorf("a pod without a user namespace lacks filters:\n%s", out)
	}
}

// addNetnsOfOtherUser is like addNetns, but a new user namespace owns the network namespace.
func (w *world) addNetnsOfOtherUser(name string) string {
	w.t.Helper()
	holder := exec.CommandContext(w.t.Context(), "sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET}
	w.must(holder.Start())
	defer holder.Wait()
	defer holder.Process.Kill()
	path := w.Lab.NetnsPath(w.addNetns(name))
	w.must(syscall.Unmount(path, syscall.MNT_DETACH))
	w.must(syscall.Mount(fmt.Sprintf("/proc/%d/ns/net", holder.Process.Pid), path, "", syscall.MS_BIND, ""))
	return name
}

// TestTraceNamesMTU gives a layer2 network an MTU that doesn't fit into the tunnels, and then the one that trace names.
func TestTraceNamesMTU(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1}})
	start := func(name string, node, mtu int) *member {
		w.lan = w.lanWith(map[string]any{"mtu": mtu})
		w.must(w.PutNetwork(w.lan))
		return w.attachAsStation(w.podWithStaticAddresses("default", name, node, "", ""))
	}
	large := start("large", 1, 1500)
	w.waitForReport(1, w.traceArgs(large.pod, 0), "FAILED   MTU", "the interface has MTU 1500", "for an MTU of 1442")

	peer := start("peer", 0, 1442)
	fitting := start("fitting", 1, 1442)
	w.waitForPing("sandbox-fitting", "-s", "2000", peer.addr.String())
	if out := w.waitForReport(1, w.traceArgs(fitting.pod, 0), "CNI CHECK"); strings.Contains(out, "FAILED") {
		t.Errorf("trace fails with the MTU that it has named:\n%s", out)
	}
}
