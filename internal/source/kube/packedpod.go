// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
)

// packedPod takes the place of a keptPod in a zone's controller, which needs few of the cluster's pods unpacked.
type packedPod struct{ *packed.Pod }

// pack packs a pod. If it is equal to the previous object of its name, pack returns that. So a second list of all pods
// doesn't double their memory.
func pack(pod *keptPod, previous any) packedPod {
	return packedPod{packed.NewPod(pod.pod())}.orEqual(previous)
}

// orEqual returns previous if that is an equal pod, and otherwise p.
func (p packedPod) orEqual(previous any) packedPod {
	if previous, ok := previous.(packedPod); ok && previous.Equal(p.Pod) {
		return previous
	}
	return p
}

// GetObjectMeta implements metav1.ObjectMetaAccessor. It returns a copy.
func (p packedPod) GetObjectMeta() metav1.Object { return &p.Unpack().ObjectMeta }

// GetObjectKind implements runtime.Object.
func (p packedPod) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// DeepCopyObject implements runtime.Object. A packed pod is immutable, so it needs no copy.
func (p packedPod) DeepCopyObject() runtime.Object { return p }

// PackedPod returns a pod as it is stored, so that the controller can keep it without a copy. It returns nil if there is
// no such pod, or if the pod isn't stored in this form.
func (s *Source) PackedPod(namespace, name string) *packed.Pod {
	pod, _ := s.get("Pod", namespace, name).(packedPod)
	return pod.Pod
}
