// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestOnlyADifferenceRefusesMigration has a VM that talks to a filer with jumbo frames, behind a gateway that takes none.
func TestOnlyADifferenceRefusesMigration(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	from, to := worldNode{w, 0}, worldNode{w, 1}
	filer := w.addSiteHost("filer", "02:66:00:00:00:01", w.hostPrefix(10))
	w.runIn(filer, "ip", "link", "set", "eth0", "mtu", "9000")
	w.runInPhys("for port in $(ip -br link show master br0 | cut -d@ -f1) br0; do ip link set $port mtu 9000; done")
	w.runOnNode(from.node, "ip", "link", "set", "phys0", "mtu", "9000")
	from.filterAtSwitch("input", "meta length > 1500")
	to.filterAtSwitch("input", "meta length > 1500")
	w.lan = w.lanWith(map[string]any{"mtu": 9000})
	w.must(w.PutNetwork(w.lan))
	v := w.newVM("db", from.node)
	w.bootGuestOnline(v)
	w.waitForReport(0, []string{"status", "-o", "wide", w.sourceFlag}, "answers only packets of up to 1500 bytes")
	w.waitForVerdict(status.Reachable, v.pod.Name)
	stopPings := w.startLosslessPings(filer, v.addr.Addr())
	target := to.prepareTarget(v)

	to.assertCallFails(to.node, target.call, types.ErrTryAgainLater, "up to 1500 fit through phys0", "cause: "+finding.UplinkMTU.Text)

	w.runOnNode(to.node, "ip", "link", "set", "phys0", "mtu", "9000")
	repair := to.filterAtSwitch("prerouting", "meta length > 1500")
	to.assertCallFails(to.node, target.call, types.ErrTryAgainLater, w.hostPrefix(10).Addr().String()+" answers packets of 9000 bytes there", "cause: "+finding.SwitchMTU.Text)

	repair()
	w.attachMember("default", "idle", to.node, nil)
	w.waitForReport(0, []string{"status", "idle", "-o", "wide", w.sourceFlag}, "answers only packets of up to 1500 bytes")
	w.waitForVerdict(status.Reachable, "idle")
	to.callCNI(to.node, target.call)
	stopPings()
	w.waitForNoSurvey(v.pod, target.pod)
}

// TestMigrationNeedsTheTunnel migrates a guest on layer2 to an empty node whose tunnel is blocked.
func TestMigrationNeedsTheTunnel(t *testing.T) {
	t.Parallel()
	w := newZonedOverlay(t)
	to := worldNode{w.world, 2}
	v := w.newVM("db", 1)
	g := w.bootGuestOnline(v)
	w.waitForVerdict(status.Reachable, v.pod.Name)
	w.runOnNode(to.node, "tc", "qdisc", "replace", "dev", "under0", "root", "pfifo", "limit", "0")
	target := to.prepareTarget(v)
	to.assertCallFails(to.node, target.call, types.ErrTryAgainLater, "than on node node2", finding.Tunnel.Text, "ovn-dhcp-ipam/skip-migration-check=true")
	w.waitForReachable(v.addr.Addr().String())

	w.skipMigrationCheck(target)
	to.callCNI(to.node, target.call)
	migration, err := g.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
	w.must(err)
	announced, err := migration.Move()
	w.must(err)
	<-announced
	to.markMigrationCompleted(target)
	w.waitForVerdict(status.Unreachable, target.pod.Name)
}

// prepareTarget creates the target pod of a migration to the node, and doesn't make its ADD.
func (h worldNode) prepareTarget(v *vm) *vm {
	h.t.Helper()
	pod := v.machine.Target(v.pod.Spec.NodeName, h.name())
	h.must(h.PutPod(pod))
	return h.prepareSandbox(v.machine, pod, h.node)
}

// waitForNoSurvey waits until the pods' entries have lost the fields of package sitesurvey.
func (w *world) waitForNoSurvey(pods ...*corev1.Pod) {
	w.t.Helper()
	w.eventually(func() string {
		for _, pod := range pods {
			now, err := w.GetPod(pod.Namespace, pod.Name)
			w.must(err)
			if annotation := now.Annotations[w.Annotation()]; strings.Contains(annotation, "survey_") {
				return annotation
			}
		}
		return ""
	})
}
