// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// keptPod is what is kept of a pod. An empty PodSpec and PodStatus alone would take a kilobyte.
type keptPod struct {
	metav1.ObjectMeta
	// annotations take the place of those in ObjectMeta, since the smallest map has room for eight.
	annotations []annotation
	node        string
	phase       corev1.PodPhase
}

type annotation struct{ name, value string }

func keep(pod *corev1.Pod) *keptPod {
	kept := &keptPod{ObjectMeta: pod.ObjectMeta, node: pod.Spec.NodeName, phase: pod.Status.Phase}
	kept.ManagedFields = nil
	kept.Annotations = nil
	for name, value := range pod.Annotations {
		kept.annotations = append(kept.annotations, annotation{name, value})
	}
	return kept
}

func (p *keptPod) pod() *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: p.ObjectMeta, Spec: corev1.PodSpec{NodeName: p.node}, Status: corev1.PodStatus{Phase: p.phase}}
	pod.Annotations = p.GetAnnotations()
	return pod
}

// GetAnnotations implements metav1.Object.
func (p *keptPod) GetAnnotations() map[string]string {
	if len(p.annotations) == 0 {
		return nil
	}
	annotations := make(map[string]string, len(p.annotations))
	for _, a := range p.annotations {
		annotations[a.name] = a.value
	}
	return annotations
}

// GetObjectKind implements runtime.Object.
func (p *keptPod) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// DeepCopyObject implements runtime.Object.
func (p *keptPod) DeepCopyObject() runtime.Object {
	return &keptPod{*p.ObjectMeta.DeepCopy(), slices.Clone(p.annotations), p.node, p.phase}
}
