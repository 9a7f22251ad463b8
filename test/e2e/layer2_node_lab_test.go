//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSiteOverlayNode has what the node daemon does differently on a layer2 network, on the node without uplink.
func TestSiteOverlayNode(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 2, OverlayGateways: 1, LeaseTime: time.Hour, DNSMasqArgs: []string{"--dhcp-option=option:mtu,1500"}}})
	overlayWorld{w, overlayDnsmasq{DHCPServer: w.Lab.DHCP}}.runCases([]overlayCase{
		{"no bridge mapping", overlayWorld.testNoMappingNeeded},
		{"larger MTU", overlayWorld.testMTUKept},
		{"lost state", overlayWorld.testLeaseResumed},
		{"reboot", overlayWorld.testManyReleases},
		{"stored lease", overlayWorld.testStartOnStoredLease},
		{"network gone", overlayWorld.testDelAfterNetworkDeleted},
	})
}

// testNoMappingNeeded makes the calls that use the physical bridge on localnet.
func (w overlayWorld) testNoMappingNeeded() {
	w.callCNI(withoutUplink, site.Call{Command: "STATUS", Config: w.confWith(map[string]any{"cniVersion": "1.1.0"})})
	const mac = "02:00:00:00:50:01"
	pod := w.podWithStaticAddresses("default", "chosen", withoutUplink, "", "")
	pod.Annotations[podnet.SelectionAnnotation] = fmt.Sprintf(`[{"name": "lan", "mac": %q}]`, mac)
	p := w.attachPod(pod)
	w.waitForHolder(p.addr, mac)
	w.remove(p)
	w.waitForRelease(p)
}

func (w overlayWorld) testMTUKept() {
	p := w.attachLeasedPod("large", withoutUplink)
	w.waitForPodEvent(p.pod, "DHCPMTUTooLarge", "1500")
	if link := w.runIn(p.netns, "ip", "-o", "link", "show", "net1"); !strings.Contains(link, fmt.Sprintf("mtu %d ", w.Lab.Overlay.MTU)) {
		w.t.Errorf("the pod's interface: %s", link)
	}
	w.remove(p)
}

// testLeaseResumed loses the state directory. The daemon must rebind through the relay long before T1.
func (w overlayWorld) testLeaseResumed() {
	p := w.attachLeasedPod("resumed", withoutUplink)
	w.must(w.StopNode(p.node, syscall.SIGKILL))
	w.must(os.RemoveAll(w.StateDir(p.node)))
	before := w.server.Granted(p.addr)
	w.must(w.StartNode(w.t.Context(), p.node))
	w.eventually(func() string {
		if w.server.Granted(p.addr) == before {
			return "the server has not confirmed the lease"
		}
		return ""
	})
	w.assertNoEvent(p.pod, "DHCPLeaseLost")
	w.remove(p)
	w.waitForRelease(p)
}

// testStartOnStoredLease restarts a machine while the server is down. The ADD probes for the address from the node
// port.
func (w overlayWorld) testStartOnStoredLease() {
	first := w.newVM("vm1", withUplink)
	g := w.startGuest(first)
	w.waitForDHCPEvent(g, first.addr, "bound", 1)
	w.waitForVMAddress(first, podnet.StateBound, first.addr)
	w.stopVMAndServerWithoutController(first, g)
	second := w.startVM(first.machine, withoutUplink)
	w.waitForPodEvent(second.pod, "StartedOnStoredLease", first.addr.Addr().String())
	w.waitForNoIsolation()
	w.must(w.server.Start(w.t.Context()))
	worldNode{w.world, second.node}.deleteLauncher(second, corev1.PodSucceeded)
}

// removeWithoutDel deletes a pod and its network namespace without a DEL.
func (w overlayWorld) removeWithoutDel(p overlayPod) {
	w.must(p.conn.Close()) // it would keep the namespace
	w.must(w.Lab.DelNetns(p.netns))
	w.must(w.Delete("pod", p.pod.Namespace, p.pod.Name))
}

// testManyReleases has several RELEASEs want the node port at once.
func (w overlayWorld) testManyReleases() {
	var pods []overlayPod
	for i := range 6 {
		pods = append(pods, w.attachLeasedPod(fmt.Sprint("many", i), withoutUplink))
	}
	w.must(w.StopNode(withoutUplink, syscall.SIGKILL))
	for _, p := range pods {
		w.removeWithoutDel(p)
	}
	w.must(w.StartNode(w.t.Context(), withoutUplink))
	for _, p := range pods {
		w.waitForRelease(p)
	}
	w.waitForNoIsolation()
}

func (w overlayWorld) waitForNoIsolation() {
	w.t.Helper()
	w.eventually(func() string {
		out, err := w.Lab.Nodes[withoutUplink].Command(w.t.Context(), "nft", "list", "tables").CombinedOutput()
		w.must(err)
		if strings.Contains(string(out), "isolate") {
			return "nftables has " + string(out)
		}
		return ""
	})
}

// testDelAfterNetworkDeleted has a DEL after the network has gone, and then kills the daemon while that waits for its
// node port. The next daemon must remove the port, and keep the RELEASE until the network is back.
func (w overlayWorld) testDelAfterNetworkDeleted() {
	p := w.attachLeasedPod("last", withoutUplink)
	w.must(w.Delete("pod", p.pod.Namespace, p.pod.Name))
	w.must(w.Delete("nad", "default", "lan"))
	w.eventually(func() string { return w.nbctl("lr-list") })
	w.nbctl("--wait=hv", "sync")
	// The interface goes last. The daemon may notice that at any moment, and then releases the lease by itself.
	w.must(p.conn.Close())
	w.must(w.Lab.DelNetns(p.netns))
	w.callCNI(p.node, w.Attach("DEL", p.pod, w.lan, p.netns))
	if w.server.Holder(p.addr) == "" {
		w.t.Fatal("the lease has ended without a network")
	}

	var left string
	w.eventually(func() string {
		left = w.vsctl(p.node, "--bare", "--columns=_uuid", "find", "Interface", "external_ids:ovn-dhcp-ipam/purpose=dhcp")
		if left == "" {
			return "the daemon doesn't try again"
		}
		return ""
	})
	w.must(w.StopNode(p.node, syscall.SIGKILL))
	w.must(w.StartNode(w.t.Context(), p.node))
	w.eventually(func() string { return w.vsctl(p.node, "--if-exists", "get", "Interface", left, "name") })

	w.must(w.PutNetwork(w.lan))
	w.waitForGatewayNode(w.Lab.Overlay.Gateways[0])
	w.attachLeasedPod("next", withoutUplink) // the node has its port again
	w.waitForRelease(p)
	w.waitForNoIsolation()
}
