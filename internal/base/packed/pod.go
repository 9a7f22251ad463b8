// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package packed stores pods in little memory, for a zone's controller, which has to know the pods of the whole cluster.
//
// The labels and annotations of most pods differ only in their addresses, times and numbers. The text around these is
// stored once for all pods that have it.
package packed

import (
	"encoding/json"
	"strings"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

// Pod holds the parts of a pod that the controller reads. It is immutable.
type Pod struct {
	// text has the key, the UID and the variables of the templates, of which those of the labels come first. Separate strings
	// would take more memory than the offsets.
	text                          string
	uidAt, variablesAt, labelsEnd uint32

	templates unique.Handle[templates]
	created   metav1.Time
	deleted   *metav1.Time
	placement unique.Handle[placement]
	ports     namedport.List
}

type templates struct {
	labels, annotations unique.Handle[string]
	owners              unique.Handle[string] // as JSON
}

type placement struct {
	node  string
	phase corev1.PodPhase
}

// NewPod packs a pod's name, UID, times of creation and deletion, labels, annotations, owners, node, named ports and phase.
func NewPod(pod *corev1.Pod) *Pod {
	p := &Pod{
		created:   pod.CreationTimestamp,
		deleted:   pod.DeletionTimestamp,
		placement: unique.Make(placement{pod.Spec.NodeName, pod.Status.Phase}),
		ports:     namedport.Of(pod),
	}
	key := pod.Namespace + "/" + pod.Name
	p.uidAt = uint32(len(key))
	p.variablesAt = p.uidAt + uint32(len(pod.UID))

	var texts packer
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
		texts.ownerName = owner.Name
	}
	var t templates
	t.labels = texts.templateOfMap(pod.Labels)
	p.labelsEnd = p.variablesAt + uint32(len(texts.joinedVariables()))
	t.annotations = texts.templateOfMap(pod.Annotations)
	owners, _ := json.Marshal(pod.OwnerReferences) // strings and booleans can't fail
	t.owners = unique.Make(texts.templateOf(string(owners)))
	p.templates = unique.Make(t)
	p.text = key + string(pod.UID) + texts.joinedVariables()
	return p
}

// Unpack returns a pod with the fields that NewPod has packed. The caller must not modify it.
func (p *Pod) Unpack() *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			UID:               types.UID(p.text[p.uidAt:p.variablesAt]),
			CreationTimestamp: p.created,
			DeletionTimestamp: p.deleted,
			OwnerReferences:   p.owners(),
			Labels:            p.Labels().Unpack(),
			Annotations:       p.annotations().Unpack(),
		},
		Spec:   corev1.PodSpec{NodeName: p.Node(), Containers: p.ports.Containers()},
		Status: corev1.PodStatus{Phase: p.placement.Value().phase},
	}
	pod.Namespace, pod.Name = p.Name()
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
func (p *Pod) Labels() Map { return Map{p.templates.Value().labels, p.text[p.variablesAt:p.labelsEnd]} }

func (p *Pod) annotations() Map { return Map{p.templates.Value().annotations, p.text[p.variablesAt:]} }

func (p *Pod) owners() (owners []metav1.OwnerReference) {
	text := fillTemplate(p.templates.Value().owners.Value(), splitVariables(p.text[p.variablesAt:]))
	_ = json.Unmarshal([]byte(text), &owners) // can't fail, because NewPod has encoded the text
	return owners
}

// Equal reports whether two pods have the same fields.
func (p *Pod) Equal(other *Pod) bool {
	return p.text == other.text && p.uidAt == other.uidAt && p.created.Equal(&other.created) &&
		p.variablesAt == other.variablesAt && p.templates == other.templates &&
		p.placement == other.placement && p.ports == other.ports && p.deleted.Equal(other.deleted)
}
