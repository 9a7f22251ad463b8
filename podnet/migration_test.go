// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// TestElsewhere checks in which of a virtual machine's pods the guest runs, as seen from one of them.
func TestElsewhere(t *testing.T) {
	began := time.Date(2026, 8, 1, 12, 0, 0, 0, time.UTC)
	type change = func(*corev1.Pod)
	launcher := func(name string, minutesAgo int, changes ...change) *corev1.Pod {
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: "ns", Name: name, UID: types.UID(name), CreationTimestamp: metav1.NewTime(began.Add(time.Duration(-minutesAgo) * time.Minute)),
			Labels: map[string]string{"vm.kubevirt.io/name": "vm1"}, Annotations: map[string]string{},
		}, Spec: corev1.PodSpec{NodeName: "node of " + name}}
		for _, c := range changes {
			c(p)
		}
		return p
	}
	target := func(p *corev1.Pod) {
		p.Labels["kubevirt.io/migrationJobUID"], p.Labels["kubevirt.io/nodeName"] = "job", "node of source"
	}
	arrived := func(p *corev1.Pod) { p.Labels["kubevirt.io/nodeName"] = p.Spec.NodeName }
	receiver := func(p *corev1.Pod) {
		p.Labels["kubevirt.io/migrationJobUID"] = "job"
		p.Labels["kubevirt.io/nodeName"] = p.Spec.NodeName
		p.Annotations["kubevirt.io/create-migration-target"] = "true"
	}
	ready := func(p *corev1.Pod) { p.Annotations["kubevirt.io/migration-target-ready-timestamp"] = "some time" }
	heard := func(p *corev1.Pod) {
		p.Annotations[Annotation] = `{"ns/lan":{"mac_address":"02:00:00:00:00:01","migration":{"arrived":true}}}`
	}
	phase := func(phase corev1.PodPhase) change { return func(p *corev1.Pod) { p.Status.Phase = phase } }
	leaving := func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{Time: began} }
	for _, test := range []struct {
		name   string
		pod    *corev1.Pod
		others []*corev1.Pod
		want   string // "here", "nowhere", or a pod's name
	}{
		{"it is started", launcher("pod", 0), nil, "here"},
		{"it is started again", launcher("pod", 0), []*corev1.Pod{launcher("old", 9, phase(corev1.PodSucceeded)), launcher("older", 10, phase(corev1.PodFailed))}, "here"},
		{"it is started again while the old pod goes", launcher("pod", 0), []*corev1.Pod{launcher("old", 9, leaving)}, "here"},
		{"another machine's pod", launcher("pod", 0), []*corev1.Pod{launcher("other", 9, func(p *corev1.Pod) { p.Labels["vm.kubevirt.io/name"] = "vm2" })}, "here"},
		{"another namespace's pod", launcher("pod", 0), []*corev1.Pod{launcher("other", 9, func(p *corev1.Pod) { p.Namespace = "other" })}, "here"},
		{"a second pod that is no target, and says that the guest is there", launcher("pod", 0, ready, heard, arrived), []*corev1.Pod{launcher("source", 9)}, "source"},
		{"it is to migrate", launcher("pod", 0, target), []*corev1.Pod{launcher("source", 9)}, "source"},
		{"it is to migrate, and its pod is deleted", launcher("pod", 0, target), []*corev1.Pod{launcher("source", 9, leaving)}, "source"},
		{"pods of the same second", launcher("a-pod", 0, target), []*corev1.Pod{launcher("source", 0)}, "source"},
		{"the node has heard it", launcher("pod", 0, target, heard), []*corev1.Pod{launcher("source", 9)}, "here"},
		{"KubeVirt has seen it run", launcher("pod", 0, target, ready), []*corev1.Pod{launcher("source", 9)}, "here"},
		{"the migration has ended", launcher("pod", 0, target, arrived), []*corev1.Pod{launcher("source", 9)}, "here"},
		{"the source has died", launcher("pod", 0, target), []*corev1.Pod{launcher("source", 9, phase(corev1.PodFailed))}, "nowhere"},
		{"it comes from another cluster", launcher("pod", 0, target), nil, "nowhere"},
		{"it has come from another cluster", launcher("pod", 0, target, heard), nil, "here"},
		{"another instance is to send it", launcher("pod", 0, receiver), nil, "nowhere"},
		{"the receiver's node has heard it", launcher("pod", 0, receiver, heard), nil, "here"},
		{"KubeVirt has seen it run in the receiver", launcher("pod", 0, receiver, ready), nil, "here"},
		{"the receiver's first pod was cancelled", launcher("pod", 0, receiver), []*corev1.Pod{launcher("cancelled", 5, receiver, leaving)}, "nowhere"},
		{"the receiver is to migrate", launcher("pod", 0, target), []*corev1.Pod{launcher("receiver", 5, receiver, ready)}, "receiver"},
		{"the receiver has migrated", launcher("pod", 0, target, arrived), []*corev1.Pod{launcher("receiver", 5, receiver, ready)}, "here"},
		{"a first target's node has died", launcher("pod", 0, target), []*corev1.Pod{launcher("target1", 5, target), launcher("source", 9)}, "source"},
		{"it has migrated before", launcher("pod", 0, target), []*corev1.Pod{launcher("first", 9), launcher("second", 5, target, arrived)}, "second"},
		{"it is started again after a migration", launcher("pod", 0), []*corev1.Pod{launcher("second", 5, target, arrived, leaving)}, "here"},
		{"a target that isn't scheduled yet", launcher("pod", 0, target, func(p *corev1.Pod) { p.Spec.NodeName, p.Labels["kubevirt.io/nodeName"] = "", "" }), []*corev1.Pod{launcher("source", 9)}, "source"},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := "here"
			if source, elsewhere := AnnotationKey(Annotation).Elsewhere(test.pod, append(test.others, test.pod)); source != nil {
				got = source.Name
			} else if elsewhere {
				got = "nowhere"
			}
			if got != test.want {
				t.Errorf("the guest is %s, want %s", got, test.want)
			}
		})
	}
}
