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
	runCases(t, twoNodes, map[string]func(a, b home){
		"sent":         changeNamespace,
		"copied marks": copyMarks,
	})
}

// send begins a decentralized migration to another machine, and returns its pod, which is yet to be created.
func (l *launched) send(m *kubevirt.Machine, to home) *corev1.Pod {
	l.t.Helper()
	pod := m.Target("", to.name())
	pod.CreationTimestamp = metav1.NewTime(l.pod.CreationTimestamp.Add(time.Second))
	sender, receiver, migration := kubevirt.Decentralized(l.pod, pod)
	l.apply(sender)
	l.apply(receiver)
	l.apply(migration)
	return pod
}

// changeNamespace sends a guest with a derived MAC address to a machine of another name, on its namespace's own NAD.
// The first attempt is cancelled. The receiver then migrates within its namespace, and sends the guest back.
func changeNamespace(a, b home) {
	ours := a.answeredNAD("default", "shared", "shared")
	theirs := a.answeredNAD("new", "shared", "shared")
	m := kubevirt.New("default", "mover", "default/shared")
	source := a.launch(m, m.Start(a.name()), ours)
	g := source.boot("nic1")
	moved := kubevirt.New("new", "moved", "new/shared")
	neverThere := b.neverBehind(g.MAC)
	cancelled := b.launch(moved, source.send(moved, b), theirs)
	cancelled.awaitPort("nic1", "disabled")
	source.connected(g)
	b.over(cancelled.nics["nic1"], corev1.PodFailed)
	source.connected(g)
	neverThere()

	there := source.handOver(g, "nic1", b.launch(moved, source.send(moved, b), theirs))
	again := there.handOver(g, "nic1", there.targetAt(a, theirs))
	again.handOver(g, "nic1", b.launch(m, again.send(m, b), ours))
	a.notReleased(g)
}

// copyMarks copies all that a tenant can from the real target of a migration that is under way.
func copyMarks(a, b home) {
	machineIn := func(namespace string) *kubevirt.Machine {
		m := kubevirt.New(namespace, "victim", "default/lan")
		m.NIC("nic1").MAC = "02:00:00:00:29:04"
		return m
	}
	m, receiving, evil := machineIn("default"), machineIn("new"), machineIn("evil")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	genuine := source.send(receiving, b)
	pings := a.ping("", source.nics["nic1"].addr.Addr())
	neverThere := b.neverBehind(g.MAC)

	copied := func() *corev1.Pod {
		pod := evil.Target("", b.name())
		pod.Labels = maps.Clone(genuine.Labels)
		pod.Annotations = maps.Clone(genuine.Annotations)
		pod.OwnerReferences = genuine.OwnerReferences
		return pod
	}
	b.refusedTarget(evil, copied(), "MACAddressInUse")

	evil.NIC("nic1").MAC = ""
	modest := copied()
	evil.Select(modest)
	own := b.launch(evil, modest)
	if nic := own.nics["nic1"]; nic.mac.String() == g.MAC.String() || nic.addr.IsValid() {
		a.t.Errorf("a copy that asks for no MAC address got %s and %s", nic.mac, nic.addr)
	}
	own.arrived(own.vm)
	own.awaitPort("nic1", "enabled")
	own.complete()

	_, receiver, migration := kubevirt.Decentralized(source.pod, copied())
	b.apply(receiver)
	b.apply(strings.Replace(migration, genuine.Labels["kubevirt.io/migrationJobUID"], "chosen-by-the-api-server", 1))
	b.refusedTarget(evil, copied(), "doesn't confirm this migration")

	neverThere()
	if lost := a.pinged("to the source", pings, 10); lost > 0 {
		a.t.Errorf("the source lost %d pings", lost)
	}
	a.must(pings.Stop())
	target := source.handOver(g, "nic1", b.launch(receiving, genuine))

	// Nor can the former namespace take the guest back.
	late := m.Target("", a.name())
	kubevirt.MarkTargetReady(late)
	a.refusedTarget(m, late, "MACAddressInUse")
	target.connected(g)
}

// refusedTarget creates a pod whose ADD must fail with a text.
func (h home) refusedTarget(m *kubevirt.Machine, pod *corev1.Pod, text string) {
	h.t.Helper()
	h.must(h.PutPod(pod))
	_, err := h.CNI(h.t.Context(), h.node, h.sandboxOf(m, pod, h.node).call)
	if err == nil || !strings.Contains(err.Error(), text) {
		h.t.Errorf("ADD of %s/%s: got error %v, want %q", pod.Namespace, pod.Name, err, text)
	}
}
