// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

// keptPod is what is kept of a pod. An empty Pod alone would take more than a kilobyte.
type keptPod struct {
	namespace, name string
	uid             types.UID
	created         metav1.Time
	deleted         *metav1.Time
	labels          map[string]string
	// annotations are no map, since the smallest one has room for eight.
	annotations []annotation
	// owners are set only for a virtual machine's pod.
	owners []metav1.OwnerReference
	node   string
	phase  corev1.PodPhase
	ports  namedport.List
}

type annotation struct{ name, value string }

// keep returns what is kept of a pod, with the annotations that are wanted. decodePod must decode all that it reads.
func keep(pod *corev1.Pod, wanted func(annotation string) bool) *keptPod {
	kept := &keptPod{
		namespace: shared(pod.Namespace),
		name:      pod.Name,
		uid:       pod.UID,
		created:   pod.CreationTimestamp,
		deleted:   pod.DeletionTimestamp,
		labels:    pod.Labels,
		node:      shared(pod.Spec.NodeName),
		phase:     shared(pod.Status.Phase),
		ports:     namedport.Of(pod),
	}
	if virtualMachineOf(pod) != nil {
		kept.owners = pod.OwnerReferences
	}
	for name, value := range pod.Annotations {
		if wanted(name) {
			kept.annotations = append(kept.annotations, annotation{shared(name), value})
		}
	}
	return kept
}

// shared returns a text that many pods have, in memory that most of them share.
func shared[T ~string](text T) T { return unique.Make(text).Value() }

func anyAnnotation(string) bool { return true }

func (p *keptPod) metadata() metav1.ObjectMeta {
	m := metav1.ObjectMeta{
		Namespace:         p.namespace,
		Name:              p.name,
		UID:               p.uid,
		CreationTimestamp: p.created,
		DeletionTimestamp: p.deleted,
		Labels:            p.labels,
		OwnerReferences:   p.owners,
	}
	for _, a := range p.annotations {
		metav1.SetMetaDataAnnotation(&m, a.name, a.value)
	}
	return m
}

func (p *keptPod) pod() *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: p.metadata(),
		Spec:       corev1.PodSpec{NodeName: p.node, Containers: p.ports.Containers()},
		Status:     corev1.PodStatus{Phase: p.phase},
	}
}

// GetObjectMeta implements metav1.ObjectMetaAccessor. It returns a copy.
func (p *keptPod) GetObjectMeta() metav1.Object { return new(p.metadata()) }

// GetObjectKind implements runtime.Object.
func (p *keptPod) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// DeepCopyObject implements runtime.Object.
func (p *keptPod) DeepCopyObject() runtime.Object { return keep(p.pod().DeepCopy(), anyAnnotation) }
