//go:build lab && sites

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
)

// slowOverlayCases wait for the daemons' retries, or repeat with a guest what the quick ones show.
var slowOverlayCases = []overlayCase{
	{"guest", overlayWorld.guestLeases},
	{"RELEASE after a restart", overlayWorld.releasesAfterRestart},
	{"RELEASE when the uplink is back", overlayWorld.releasesAfterUplink},
	{"RELEASE when the server is back", overlayWorld.releasesAfterServer},
}

// TestSiteOverlayDnsmasq continues TestOverlay.
func TestSiteOverlayDnsmasq(t *testing.T) {
	t.Parallel()
	newOverlayWorld(t, lab.ServerDnsmasq, 2, 1).run(slowOverlayCases)
}

// TestSiteOverlayKea has all cases with Kea.
func TestSiteOverlayKea(t *testing.T) {
	t.Parallel()
	newOverlayWorld(t, lab.ServerKea, 2, 1).run(slices.Concat(quickOverlayCases, slowOverlayCases))
}

// guestLeases has a guest's own client get the address that the ADD has found, and renew it.
func (w overlayWorld) guestLeases() {
	v := w.newVM("vm1", withoutUplink)
	g := w.guest(v)
	w.bound(g, v.addr, "bound", 1)
	w.follows(v, podnet.StateBound, v.addr)
	w.answers(v.addr.Addr().String())
	w.must(g.Renew())
	w.bound(g, v.addr, "renew", 1)
	w.must(g.Stop(w.t.Context()))
	home{w.world, v.node}.over(v, corev1.PodSucceeded)
}

// releasesAfterRestart deletes a pod without a DEL while its node's daemon is down.
func (w overlayWorld) releasesAfterRestart() {
	before := w.snapshot(withoutUplink)
	p := w.leased("abandoned", withoutUplink)
	w.must(w.StopNode(p.node, syscall.SIGKILL))
	w.must(p.conn.Close()) // it would keep the namespace
	w.must(w.Lab.DelNetns(p.netns))
	w.must(w.Delete("pod", p.pod.Namespace, p.pod.Name))
	w.nothingLeft(p.node, map[string]string{"links": before["links"]}) // the kernel deletes them a bit later
	w.must(w.StartNode(w.t.Context(), p.node))
	w.awaitReleased(p)
}

// releasesAfterUplink deletes a pod while the uplink is down. The RELEASE must follow.
func (w overlayWorld) releasesAfterUplink() {
	p := w.leased("cut-off", withoutUplink)
	w.uplink("down")
	w.removeUnheard(p)
	w.uplink("up")
	w.awaitReleased(p)
}

// releasesAfterServer deletes a pod while the server is stopped. The RELEASE must follow.
func (w overlayWorld) releasesAfterServer() {
	p := w.leased("unserved", withoutUplink)
	w.must(w.server.Stop())
	w.removeUnheard(p)
	w.must(w.server.Start(w.t.Context()))
	w.awaitReleased(p)
}

// removeUnheard removes a pod and its network namespace while the server can't be reached. The DEL must succeed.
func (w overlayWorld) removeUnheard(p overlayPod) {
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
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 3, 2)
	active, standby := w.Lab.Overlay.Gateways[0], w.Lab.Overlay.Gateways[1]
	pods := []overlayPod{w.leased("on-standby", 1), w.leased("elsewhere", 2)}
	var pings []*lab.Pings
	for _, p := range pods {
		pings = append(pings, w.ping("", p.addr))
	}
	w.awaitUnicastRenewals(pods...)
	w.awaitGateway(active)

	w.kill(active)
	w.awaitGateway(standby)
	for i, p := range pods {
		w.pinged("to "+p.pod.Name, pings[i], 100)
		w.must(pings[i].Stop())
	}
	w.answers(w.leased("new", 2).addr.String())
	for _, p := range pods {
		w.awaitExtended(p)
	}
}

// TestSiteOverlayLastGateway has only two nodes, both gateway nodes. When one dies, OVN takes the other for
// cut off too. It gets the uplink once Kubernetes reports the failure.
func TestSiteOverlayLastGateway(t *testing.T) {
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 2, 2)
	active, standby := w.Lab.Overlay.Gateways[0], w.Lab.Overlay.Gateways[1]
	p := w.leased("on-standby", 1)
	w.awaitUnicastRenewals(p)

	w.kill(active)
	w.ready(0, corev1.ConditionUnknown)
	w.awaitGateway(standby)
	w.answers(p.addr.String())
	w.awaitExtended(p)
}

// kill has a node fail at once.
func (w overlayWorld) kill(n *lab.Node) {
	w.t.Helper()
	w.must(n.StopController())
	for _, port := range n.Ports() {
		w.must(said(w.Lab.InPhys(w.t.Context(), "ip", "link", "set", port, "down")))
	}
}

// TestSiteOverlayMigration migrates a guest in a circle of three nodes, of which one has the uplink. Its
// connection to the site must stay open, and it must keep its lease.
func TestSiteOverlayMigration(t *testing.T) {
	t.Parallel()
	const nodes = 3
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: nodes, OverlayGateways: 1}})
	v := w.newVM("vm1", 0)
	g := w.guest(v)
	w.bound(g, v.addr, "bound", 1)
	u := w.use(g, v)
	for i := range 3 * nodes {
		from, to := home{w, v.node}, home{w, (v.node + 1) % nodes}
		target := to.target(v, fmt.Sprint("target", i+1))
		m, err := g.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
		w.must(err)
		w.awaitBridged(target)
		w.awaitSaneRelayFlows(target)
		announced, err := m.Move()
		w.must(err)
		<-announced
		u.complete(v, target, from, to)
		v = target
	}
	u.check()
	w.must(g.Renew())
	w.bound(g, v.addr, "renew", 1)
	w.onlyPort(v)
}

// awaitSaneRelayFlows waits for the relay's flow of a target's disabled port. For a port without addresses, ovn-northd
// would write stray memory into the match, and fail all its transactions until that happens to be UTF-8.
func (w *world) awaitSaneRelayFlows(target *vm) {
	w.t.Helper()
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

// awaitBridged waits until the bridge in a target pod passes frames. The kernel may take a second to notice the carrier,
// which is less than a guest's memory takes to move.
func (w *world) awaitBridged(target *vm) {
	w.t.Helper()
	links := kubevirt.LinksOf(target.call.IfName)
	w.eventually(func() string {
		if got := w.in(target.netns, "ip", "-o", "link", "show", links.Bridge); !strings.Contains(got, "state UP") {
			return "the target's bridge is not up: " + got
		}
		return ""
	})
}
