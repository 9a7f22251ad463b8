//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// TestMigrationToAnotherNamespace checks that a guest can be sent to another namespace, but not be taken from there.
func TestMigrationToAnotherNamespace(t *testing.T) {
	runCases(t, startTwoNodes, map[string]func(a, b worldNode){
		"sent":         testNamespaceChange,
		"copied marks": testCopiedMarks,
	})
}

// beginMigrationTo begins a decentralized migration to another machine, and returns its pod, which is yet to be
// created.
func (l *launcherPod) beginMigrationTo(m *kubevirt.Machine, to worldNode) *corev1.Pod {
	l.t.Helper()
	pod := m.Target("", to.name())
	pod.CreationTimestamp = metav1.NewTime(l.pod.CreationTimestamp.Add(time.Second))
	sender, receiver, migration := kubevirt.Decentralized(l.pod, pod)
	l.apply(sender)
	l.apply(receiver)
	l.apply(migration)
	return pod
}

// testNamespaceChange sends a guest with a derived MAC address to a machine of another name, on its namespace's own
// NAD. The first attempt is cancelled. The receiver then migrates within its namespace, and sends the guest back.
func testNamespaceChange(a, b worldNode) {
	ours := a.putAnsweredNAD("default", "shared", "shared")
	theirs := a.putAnsweredNAD("new", "shared", "shared")
	m := kubevirt.New("default", "mover", "default/shared")
	source := a.launch(m, m.Start(a.name()), ours)
	g := source.boot("nic1")
	moved := kubevirt.New("new", "moved", "new/shared")
	neverThere := b.watchMACStaysAway(g.MAC)
	cancelled := b.launch(moved, source.beginMigrationTo(moved, b), theirs)
	cancelled.waitForPort("nic1", "disabled")
	source.waitForGuestOnline(g)
	b.deleteLauncher(cancelled.nics["nic1"], corev1.PodFailed)
	source.waitForGuestOnline(g)
	neverThere()

	there := source.handOver(g, "nic1", b.launch(moved, source.beginMigrationTo(moved, b), theirs))
	again := there.handOver(g, "nic1", there.launchTarget(a, theirs))
	again.handOver(g, "nic1", b.launch(m, again.beginMigrationTo(m, b), ours))
	a.assertNotReleased(g)
}

// testCopiedMarks copies all that a tenant can from the real target of a migration that is under way.
func testCopiedMarks(a, b worldNode) {
	machineIn := func(namespace string) *kubevirt.Machine {
		m := kubevirt.New(namespace, "victim", "default/lan")
		m.NIC("nic1").MAC = "02:00:00:00:29:04"
		return m
	}
	m, receiving, evil := machineIn("default"), machineIn("new"), machineIn("evil")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	genuine := source.beginMigrationTo(receiving, b)
	pings := a.startSmallPings("", source.nics["nic1"].addr.Addr())
	neverThere := b.watchMACStaysAway(g.MAC)

	copied := func() *corev1.Pod {
		pod := evil.Target("", b.name())
		pod.Labels = maps.Clone(genuine.Labels)
		pod.Annotations = maps.Clone(genuine.Annotations)
		pod.OwnerReferences = genuine.OwnerReferences
		return pod
	}
	b.assertTargetRejected(evil, copied(), "MACAddressInUse")

	evil.NIC("nic1").MAC = ""
	modest := copied()
	evil.Select(modest)
	own := b.launch(evil, modest)
	if nic := own.nics["nic1"]; nic.mac.String() == g.MAC.String() || nic.addr.IsValid() {
		a.t.Errorf("a copy that asks for no MAC address got %s and %s", nic.mac, nic.addr)
	}
	own.markMigrationCompleted(own.vm)
	own.waitForPort("nic1", "enabled")
	own.completeSource()

	_, receiver, migration := kubevirt.Decentralized(source.pod, copied())
	b.apply(receiver)
	b.apply(strings.Replace(migration, genuine.Labels["kubevirt.io/migrationJobUID"], "chosen-by-the-api-server", 1))
	b.assertTargetRejected(evil, copied(), "doesn't confirm this migration")

	neverThere()
	if lost := a.waitForPingReplies("to the source", pings, 10); lost > 0 {
		a.t.Errorf("the source lost %d pings", lost)
	}
	a.must(pings.Stop())
	target := source.handOver(g, "nic1", b.launch(receiving, genuine))

	// Nor can the former namespace take the guest back.
	late := m.Target("", a.name())
	kubevirt.MarkTargetReady(late)
	a.assertTargetRejected(m, late, "MACAddressInUse")
	target.waitForGuestOnline(g)
}

// assertTargetRejected creates a pod whose ADD must fail with a text.
func (h worldNode) assertTargetRejected(m *kubevirt.Machine, pod *corev1.Pod, text string) {
	h.t.Helper()
	h.must(h.PutPod(pod))
	_, err := h.CNI(h.t.Context(), h.node, h.prepareSandbox(m, pod, h.node).call)
	if err == nil || !strings.Contains(err.Error(), text) {
		h.t.Errorf("ADD of %s/%s: got error %v, want %q", pod.Namespace, pod.Name, err, text)
	}
}
