// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package packed stores pods in little memory, for a zone's controller, which has to know the pods of the whole cluster.
//
// The labels and annotations of most pods differ only in their addresses, times and numbers. The text around these is
// stored once for all pods that have it.
package packed

import (
	"reflect"
	"strings"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

// Pod holds the parts of a pod that the controller reads. It is immutable.
type Pod struct {
	// text has the key, the UID, the variables of the labels and those of the annotations. The offsets say where the last
	// three begin. Four strings would take more memory.
	text                           string
	uidAt, labelsAt, annotationsAt uint32

	labelTemplate, annotationTemplate unique.Handle[string]
	created                           metav1.Time
	placement                         unique.Handle[placement]
	ports                             namedport.List
	rare                              *rareFields // nil if they are all empty
}

type placement struct {
	node  string
	phase corev1.PodPhase
}

type rareFields struct {
	deleted *metav1.Time
	owners  []metav1.OwnerReference
}

// NewPod packs a pod's name, UID, times of creation and deletion, labels, annotations, owners, node, named ports and phase.
func NewPod(pod *corev1.Pod) *Pod {
	key := pod.Namespace + "/" + pod.Name
	labels, annotations := NewMap(pod.Labels), NewMap(pod.Annotations)
	p := &Pod{
		text:               key + string(pod.UID) + labels.variables + annotations.variables,
		uidAt:              uint32(len(key)),
		labelsAt:           uint32(len(key) + len(pod.UID)),
		annotationsAt:      uint32(len(key) + len(pod.UID) + len(labels.variables)),
		labelTemplate:      labels.template,
		annotationTemplate: annotations.template,
		created:            pod.CreationTimestamp,
		placement:          unique.Make(placement{pod.Spec.NodeName, pod.Status.Phase}),
		ports:              namedport.Of(pod),
	}
	if pod.DeletionTimestamp != nil || len(pod.OwnerReferences) > 0 {
		p.rare = &rareFields{pod.DeletionTimestamp, pod.OwnerReferences}
	}
	return p
}

// Unpack returns a pod with the fields that NewPod has packed. The caller must not modify it.
func (p *Pod) Unpack() *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			UID:               types.UID(p.text[p.uidAt:p.labelsAt]),
			CreationTimestamp: p.created,
			Labels:            p.Labels().Unpack(),
			Annotations:       p.annotations().Unpack(),
		},
		Spec:   corev1.PodSpec{NodeName: p.Node(), Containers: p.ports.Containers()},
		Status: corev1.PodStatus{Phase: p.placement.Value().phase},
	}
	pod.Namespace, pod.Name = p.Name()
	if p.rare != nil {
		pod.DeletionTimestamp, pod.OwnerReferences = p.rare.deleted, p.rare.owners
	}
	return pod
}

// Key returns "namespace/name". Like the results of Name, it takes no further memory.
func (p *Pod) Key() string { return p.text[:p.uidAt] }

// Name returns the pod's namespace and name.
func (p *Pod) Name() (namespace, name string) {
	namespace, name, _ = strings.Cut(p.Key(), "/")
	return namespace, name
}

// Node returns the name of the pod's node.
func (p *Pod) Node() string { return p.placement.Value().node }

// Labels returns the pod's labels.
func (p *Pod) Labels() Map { return Map{p.labelTemplate, p.text[p.labelsAt:p.annotationsAt]} }

func (p *Pod) annotations() Map { return Map{p.annotationTemplate, p.text[p.annotationsAt:]} }

// Equal reports whether two pods have the same fields.
func (p *Pod) Equal(other *Pod) bool {
	return p.text == other.text && p.uidAt == other.uidAt && p.created.Equal(&other.created) &&
		p.Labels() == other.Labels() && p.annotations() == other.annotations() &&
		p.placement == other.placement && p.ports == other.ports && reflect.DeepEqual(p.rare, other.rare)
}
