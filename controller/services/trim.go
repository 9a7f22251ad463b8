// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// trimmer returns a function that removes what nobody reads of an object. Of one that is of no interest, it leaves
// only the identity, as an ObjectMeta. It accepts its own results.
func trimmer(key podnet.AnnotationKey) cache.TransformFunc {
	return func(object any) (any, error) {
		if m, ok := object.(metav1.Object); ok {
			m.SetManagedFields(nil)
		}
		switch o := object.(type) {
		case *corev1.Pod:
			if !mayHaveAddresses(o, key) {
				return new(identity(o.ObjectMeta)), nil
			}
			return trimPod(o, key), nil
		case *corev1.Service:
			if !isAnnotated(o) {
				return new(identity(o.ObjectMeta)), nil
			}
		case *corev1.Node:
			ready := slices.DeleteFunc(o.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type != corev1.NodeReady })
			kept := &corev1.Node{ObjectMeta: identity(o.ObjectMeta), Status: corev1.NodeStatus{Conditions: ready, Addresses: o.Status.Addresses}}
			kept.Annotations = maps.Clone(o.Annotations)
			maps.DeleteFunc(kept.Annotations, func(key, _ string) bool { return !nodeaddr.IsEvidence(key) })
			return kept, nil
		}
		return object, nil
	}
}

func identity(m metav1.ObjectMeta) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: m.Namespace, Name: m.Name, ResourceVersion: m.ResourceVersion}
}

// mayHaveAddresses is false for a plain pod that is on no network but the cluster's own.
func mayHaveAddresses(pod *corev1.Pod, key podnet.AnnotationKey) bool {
	networks, _ := key.Networks(pod) // an unreadable annotation has no addresses
	return podnet.VMName(pod) != "" || slices.ContainsFunc(networks.Keys(), func(nadKey string) bool { return nadKey != "default" })
}

// trimPod returns a pod with what the Observer and endpoints need. One container has the named ports of all.
func trimPod(pod *corev1.Pod, key podnet.AnnotationKey) *corev1.Pod {
	out := &corev1.Pod{
		ObjectMeta: pod.ObjectMeta,
		Spec:       corev1.PodSpec{NodeName: pod.Spec.NodeName, Hostname: pod.Spec.Hostname},
		Status:     corev1.PodStatus{Phase: pod.Status.Phase},
	}
	out.OwnerReferences = nil
	out.Annotations = map[string]string{}
	for name, value := range pod.Annotations {
		if name == key.String() || strings.HasPrefix(name, "kubevirt.io/") {
			out.Annotations[name] = value
		}
	}
	if ports := namedPorts(pod); len(ports) > 0 {
		out.Spec.Containers = []corev1.Container{{Ports: ports}}
	}
	if isReady(pod) {
		out.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	}
	return out
}

// namedPorts returns those of a pod's containers and sidecars.
func namedPorts(pod *corev1.Pod) (ports []corev1.ContainerPort) {
	for _, c := range pod.Spec.Containers {
		ports = append(ports, c.Ports...)
	}
	for _, c := range pod.Spec.InitContainers {
		if c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			ports = append(ports, c.Ports...)
		}
	}
	return slices.DeleteFunc(ports, func(p corev1.ContainerPort) bool { return p.Name == "" })
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// sameBackend reports whether two trimmed pods, which may be nil, are the same to Services, apart from their addresses.
func sameBackend(a, b *corev1.Pod) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.UID == b.UID && isReady(a) == isReady(b) && a.DeletionTimestamp.Equal(b.DeletionTimestamp) && maps.Equal(a.Labels, b.Labels)
}
