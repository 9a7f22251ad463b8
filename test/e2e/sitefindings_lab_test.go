// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSwitchReflectsBroadcasts turns on hairpin mode at one node's switch port.
func TestSwitchReflectsBroadcasts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	harmed := w.attachMember("default", "harmed", 0, nil)
	w.attachMember("default", "other", 1, nil)

	w.runInPhys("bridge link set dev node1 hairpin on")
	const seen = "the node's own frames come back"
	w.waitForReport(0, w.problemsArgs(), "harmed", seen, "cause: "+finding.Reflection.Text)
	w.waitForReport(0, w.traceArgs(harmed.pod, 0), "FAILED   gateway", seen, "hairpin")
	w.waitForReport(0, w.traceLANArgs(), seen, "1 ok, 1 failed")
	w.waitForVerdict(status.Reachable, "other")

	w.runInPhys("bridge link set dev node1 hairpin off")
	w.waitForVerdict(status.Reachable, "harmed")
	w.waitForReachable(harmed.addr.String())
}

// TestDeadGatewayListsOnlyPodsWithARoute has two pods that a neighbor talks to. One has a route through the gateway.
func TestDeadGatewayListsOnlyPodsWithARoute(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	local := w.attachMember("default", "local", 0, nil)
	routed := w.attachMember("default", "routed", 0, nil)
	w.runIn("sandbox-default-routed", "ip", "route", "add", "default", "via", w.hostPrefix(1).Addr().String(), "table", "100")
	w.waitForPing(w.addSiteHost("client", "02:63:00:00:00:01", w.hostPrefix(10)), local.addr.String())

	repair := worldNode{w, 0}.filterAtSwitch("input", "")
	w.waitForReport(0, w.traceArgs(routed.pod, 0), "FAILED   gateway", podevent.GatewaySilent)
	w.waitForReport(0, w.traceArgs(local.pod, 0), "no route through the gateway", "nothing has failed")
	w.waitForReport(0, w.problemsArgs(), "routed", "cause: "+finding.GatewayDown.Text)
	w.waitForReport(0, []string{"status", "local", "-o", "wide", w.sourceFlag}, "no route through the gateway")
	if listed := w.statusByPod(0, "--problems"); len(listed) != 1 {
		t.Errorf("status lists %+v", listed)
	}
	repair()
}

// TestOpenPodBesideDeniedPodOnLayer2 starts a pod under a default deny first, and then cuts the node's tunnel.
func TestOpenPodBesideDeniedPodOnLayer2(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 2, 1)
	w.apply(policyYAML("deny", "{podSelector: {matchLabels: {app: denied}}, policyTypes: [Ingress, Egress]}"))
	w.attachLeasedPod("denied", 1)
	w.waitForVerdict(status.ReachabilityUnknown, "denied")
	w.attachLeasedPod("open", 1)
	w.waitForVerdict(status.Reachable, "open")

	w.runOnNode(1, "tc", "qdisc", "replace", "dev", "under0", "root", "pfifo", "limit", "0")
	w.waitForVerdict(status.Unreachable, "open")
	w.runOnNode(1, "tc", "qdisc", "delete", "dev", "under0", "root")
	w.waitForVerdict(status.Reachable, "open")
}

// TestUncheckedTargetOnBlockedNode overrides the check of a migration to a node whose switch port lacks the VLAN.
func TestUncheckedTargetOnBlockedNode(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	from, to := startTwoNodes(t)
	v := from.newVM("db", from.node)
	from.bootGuestOnline(v)
	from.waitForVerdict(status.Reachable, v.pod.Name)
	repair := to.removeVLAN()
	target := to.prepareTarget(v)
	to.skipMigrationCheck(target)
	to.callCNI(to.node, target.call)

	const seen = "answered on the node that a VM is migrating from"
	to.waitForReport(to.node, to.traceArgs(target.pod, 0), "FAILED   gateway", seen)
	to.waitForReport(to.node, to.problemsArgs(), target.pod.Name, seen)
	repair()
}
