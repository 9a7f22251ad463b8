//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// slowOverlayCases wait for the daemons' retries, or repeat with a guest what the quick ones show.
var slowOverlayCases = []overlayCase{
	{"guest", overlayWorld.testGuestLease},
	{"rebinding of guests", overlayWorld.testGuestRebinding},
	{"RELEASE after a restart", overlayWorld.testReleaseAfterRestart},
	{"RELEASE when the uplink is back", overlayWorld.testReleaseAfterUplinkOutage},
	{"RELEASE when the server is back", overlayWorld.testReleaseAfterServerOutage},
}

// TestSiteOverlayDnsmasq continues TestOverlay.
func TestSiteOverlayDnsmasq(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	newOverlayWorld(t, lab.ServerDnsmasq, 2, 1).runCases(slowOverlayCases)
}

// TestSiteOverlayKea has all cases with Kea.
func TestSiteOverlayKea(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	newOverlayWorld(t, lab.ServerKea, 2, 1).runCases(slices.Concat(quickOverlayCases, slowOverlayCases))
}

// testGuestLease has a guest's own client get the address that the ADD has found, and renew it.
func (w overlayWorld) testGuestLease() {
	v := w.newVM("vm1", withoutUplink)
	g := w.startGuest(v)
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	w.waitForReachable(v.addr.Addr().String())
	w.must(g.Renew())
	w.waitForDHCPEvent(g, v.addr, "renew", 1)
	w.must(g.Stop(w.t.Context()))
	worldNode{w.world, v.node}.deleteLauncher(v, corev1.PodSucceeded)
}

// testReleaseAfterRestart deletes a pod without a DEL while its node's daemon is down.
func (w overlayWorld) testReleaseAfterRestart() {
	before := w.snapshot(withoutUplink)
	p := w.attachLeasedPod("abandoned", withoutUplink)
	w.must(w.StopNode(p.node, syscall.SIGKILL))
	w.must(p.conn.Close()) // it would keep the namespace
	w.must(w.Lab.DelNetns(p.netns))
	w.must(w.Delete("pod", p.pod.Namespace, p.pod.Name))
	w.waitForCleanup(p.node, map[string]string{"links": before["links"]}) // the kernel deletes them a bit later
	w.must(w.StartNode(w.t.Context(), p.node))
	w.waitForRelease(p)
}

// testReleaseAfterUplinkOutage deletes a pod while the uplink is down. The RELEASE must follow.
func (w overlayWorld) testReleaseAfterUplinkOutage() {
	p := w.attachLeasedPod("cut-off", withoutUplink)
	w.setUplink("down")
	w.removeWhileServerUnreachable(p)
	w.setUplink("up")
	w.waitForRelease(p)
}

// testReleaseAfterServerOutage deletes a pod while the server is stopped. The RELEASE must follow.
func (w overlayWorld) testReleaseAfterServerOutage() {
	p := w.attachLeasedPod("unserved", withoutUplink)
	w.must(w.server.Stop())
	w.removeWhileServerUnreachable(p)
	w.must(w.server.Start(w.t.Context()))
	w.waitForRelease(p)
}

// removeWhileServerUnreachable removes a pod and its network namespace while the server can't be reached. The DEL must
// succeed.
func (w overlayWorld) removeWhileServerUnreachable(p overlayPod) {
	w.t.Helper()
	w.remove(p)
	w.must(p.conn.Close()) // it would keep the namespace
	w.must(w.Lab.DelNetns(p.netns))
	if w.server.Holder(p.addr) == "" {
		w.t.Error("the lease has ended though the server could not be reached")
	}
}

// TestSiteOverlayGatewayFails has two gateway nodes, of which the active one dies. The pods on the other
// nodes must keep their leases and reach the site, and a new pod must get a lease.
func TestSiteOverlayGatewayFails(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 3, 2)
	active, standby := w.Lab.Overlay.Gateways[0], w.Lab.Overlay.Gateways[1]
	pods := []overlayPod{w.attachLeasedPod("on-standby", 1), w.attachLeasedPod("elsewhere", 2)}
	var pings []*lab.Pings
	for _, p := range pods {
		pings = append(pings, w.startPings("", p.addr))
	}
	w.waitForUnicastRenewals(pods...)
	w.waitForGatewayNode(active)

	w.killNode(active)
	if w.hasZonePerNode() {
		w.setNodeReady(0, corev1.ConditionUnknown)
	}
	w.waitForGatewayNode(standby)
	for i, p := range pods {
		w.waitForPingReplies("to "+p.pod.Name, pings[i], 100)
		w.must(pings[i].Stop())
	}
	w.waitForReachable(w.attachLeasedPod("new", 2).addr.String())
	for _, p := range pods {
		w.waitForExtensions(p)
	}
}

// TestSiteOverlayLastGateway has only two nodes, both gateway nodes. When one dies, OVN takes the other for
// cut off too. It gets the uplink once Kubernetes reports the failure.
func TestSiteOverlayLastGateway(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 2, 2)
	active, standby := w.Lab.Overlay.Gateways[0], w.Lab.Overlay.Gateways[1]
	p := w.attachLeasedPod("on-standby", 1)
	w.waitForUnicastRenewals(p)

	w.killNode(active)
	w.setNodeReady(0, corev1.ConditionUnknown)
	w.waitForGatewayNode(standby)
	w.waitForReachable(p.addr.String())
	w.waitForExtensions(p)
}

// TestSiteOverlayMigration migrates a guest in a circle of three nodes, of which one has the uplink. Its
// connection to the site must stay open, and it must keep its lease.
func TestSiteOverlayMigration(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const nodes = 3
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: nodes, OverlayGateways: 1}})
	v := w.newVM("vm1", 0)
	g := w.startGuest(v)
	w.waitForDHCPEvent(g, v.addr, "bound", 1)
	u := w.startTraffic(g, v)
	for i := range 3 * nodes {
		from, to := worldNode{w, v.node}, worldNode{w, (v.node + 1) % nodes}
		target := to.attachTarget(v, fmt.Sprint("target", i+1))
		m, err := g.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
		w.must(err)
		w.waitForBridgeForwarding(target)
		w.waitForValidRelayFlows(target)
		announced, err := m.Move()
		w.must(err)
		<-announced
		u.completeMigration(v, target, from, to)
		v = target
	}
	u.stopAndAssertLeaseKept()
	w.must(g.Renew())
	w.waitForDHCPEvent(g, v.addr, "renew", 1)
	w.waitForSinglePort(v)
}

// waitForValidRelayFlows waits for the relay's flow of a target's disabled port. For a port without addresses,
// ovn-northd would write stray memory into the match, and fail all its transactions until that happens to be UTF-8.
func (w *world) waitForValidRelayFlows(target *vm) {
	w.t.Helper()
	if w.Lab.Nodes[target.node].Zone != w.Lab.Zone {
		return // only the zone of the router has these flows
	}
	want := fmt.Sprintf(`_%s" && eth.src == 00:00:00:00:00:00 && ip4.src == 0.0.0.0`, target.pod.Name)
	w.eventually(func() string {
		flows, err := w.Lab.Sbctl(w.t.Context(), "lflow-list")
		w.must(err)
		if !strings.Contains(flows, want) {
			return "there is no logical flow with " + want
		}
		return ""
	})
}

// waitForBridgeForwarding waits until the bridge in a target pod passes frames. The kernel may take a second to notice
// the carrier, which is less than a guest's memory takes to move.
func (w *world) waitForBridgeForwarding(target *vm) {
	w.t.Helper()
	links := kubevirt.LinksOf(target.call.IfName)
	w.eventually(func() string {
		if got := w.runIn(target.netns, "ip", "-o", "link", "show", links.Bridge); !strings.Contains(got, "state UP") {
			return "the target's bridge is not up: " + got
		}
		return ""
	})
}
