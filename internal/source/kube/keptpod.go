// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"hash/maphash"
	"maps"
	"sync"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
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

// sharedLabels lets pods with equal labels, such as those of a Deployment, have the same map. The smallest map takes more
// memory than the rest of a keptPod. Only a fixed number of recent maps is remembered, so none has to be released.
type sharedLabels struct {
	seed   maphash.Seed
	mu     sync.Mutex
	byHash [256]map[string]string
}

func newSharedLabels() *sharedLabels { return &sharedLabels{seed: maphash.MakeSeed()} }

// share returns labels, or an earlier map that is equal. Nobody may change either from now on.
func (s *sharedLabels) share(labels map[string]string) map[string]string {
	if len(labels) == 0 {
		return labels
	}
	var hash uint64
	for key, value := range labels {
		hash += maphash.Comparable(s.seed, [2]string{key, value})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	recent := &s.byHash[hash%uint64(len(s.byHash))]
	if !maps.Equal(*recent, labels) {
		*recent = labels
	}
	return *recent
}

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
