// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// trim removes the parts of an object that nobody reads, before it is kept. In a large cluster,
// these would take most of the memory.
func trim(object any) any {
	if m, ok := object.(metav1.Object); ok {
		m.SetManagedFields(nil)
	}
	switch o := object.(type) {
	case *corev1.Pod:
		// Only UseVMLabels may set that annotation. KubeVirt would copy it to the pod from a VM's template.
		return keep(o, func(annotation string) bool { return annotation != vmlabels.WantedAnnotation })
	case *unstructured.Unstructured:
		if o.GetKind() == "Namespace" {
			delete(o.Object, "spec")
			delete(o.Object, "status")
		}
	case *corev1.Node:
		ready := slices.DeleteFunc(o.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type != corev1.NodeReady })
		o.Spec = corev1.NodeSpec{Unschedulable: o.Spec.Unschedulable}
		o.Status = corev1.NodeStatus{Conditions: ready, Addresses: o.Status.Addresses}
	}
	return object
}

// ForAnnotation has s leave out what a controller with this annotation doesn't read, and returns s. Pods that have
// never had an entry for a secondary network, and run no virtual machine, then seem not to exist. Call it before Run.
func (s *Source) ForAnnotation(key podnet.AnnotationKey) *Source {
	pods, labels := newStore(), newSharedLabels()
	trimPod := func(pod *corev1.Pod) runtime.Object {
		previous := pods.object(pod.Namespace, pod.Name)
		// A port outlasts its entry for a moment, and its pod's labels keep it under the policies.
		if !mayHavePorts(pod, key) && previous == nil {
			return nil
		}
		kept := keepForController(pod, key)
		if s.zone == "" {
			kept.labels = labels.share(kept.labels)
			return kept
		}
		return pack(kept, previous)
	}
	pods.trim = func(object any) any {
		pod, ok := object.(*corev1.Pod)
		if !ok {
			return object
		}
		return trimPod(pod)
	}
	run := func(ctx context.Context) error {
		return s.client.reflect(ctx, "Pod", &corev1.Pod{}, s.client.allPods(trimPod), pods)
	}
	s.followed["Pod"] = followed{store: pods, run: run}
	return s.WithAnnotation(key)
}

// mayHavePorts is false for a pod that is on no network but the cluster's own.
func mayHavePorts(pod *corev1.Pod, key podnet.AnnotationKey) bool {
	value := key.Value(pod)
	if podnet.VMName(pod) != "" {
		return true
	}
	if !strings.HasPrefix(value, `{"default":`) {
		return value != ""
	}
	networks, err := key.Parse(value)
	return err != nil || len(networks.Keys()) > 1
}

func keepForController(pod *corev1.Pod, key podnet.AnnotationKey) *keptPod {
	return keep(pod, func(annotation string) bool {
		switch annotation {
		case key.String(), podnet.SelectionAnnotation, selection.DefaultNetworkAnnotation, corev1.MirrorPodAnnotationKey:
			return true
		}
		return strings.HasPrefix(annotation, "kubevirt.io/")
	})
}
