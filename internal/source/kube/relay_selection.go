// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/packed"
)

// The rules of a policy or QoS are only in the zones of the pods that it selects. A change has nothing to add to or remove
// from a zone in which neither the old nor the new revision selects a pod. The zone and the collector both decide that
// with the functions in this file. If they see different pods and disagree, the zone sends its verdict a little later.

// revisionSelector is the spec.podSelector of one revision of a policy or QoS.
type revisionSelector struct {
	revision revision
	pods     labels.Selector // nil in the zero value
}

func (s revisionSelector) matches(podLabels labels.Set) bool {
	return s.pods != nil && s.pods.Matches(podLabels)
}

// selectorHistory holds the selectors of the last two revisions of an object that a zone has judged.
type selectorHistory struct{ previous, current revisionSelector }

// with returns the history that ends with the given revision of the object.
func (h selectorHistory) with(object *unstructured.Unstructured) selectorHistory {
	if h.current.revision == revisionOf(object) {
		return h
	}
	next := selectorHistory{current: revisionSelector{revisionOf(object), podSelectorOf(object)}}
	if h.current.revision.uid == object.GetUID() {
		next.previous = h.current
	}
	return next
}

// podSelectorOf returns an object's spec.podSelector. One that can't be read counts as selecting all pods.
func podSelectorOf(object *unstructured.Unstructured) labels.Selector {
	fields, _, _ := unstructured.NestedMap(object.Object, "spec", "podSelector")
	var spec metav1.LabelSelector
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &spec); err != nil {
		return labels.Everything()
	}
	selector, err := metav1.LabelSelectorAsSelector(&spec)
	if err != nil {
		return labels.Everything()
	}
	return selector
}

// reach says which zones the latest change of a policy or QoS can affect.
type reach struct {
	// since is the generation before the change; 0 if there is none, or if it is unknown.
	since int64
	zones sets.Set[string]
}

// reachOf finds the zones of the pods that an object selects now or has selected before its latest change.
func (s *Source) reachOf(name objectName, history selectorHistory) reach {
	r := reach{since: history.previous.revision.generation, zones: sets.New[string]()}
	isSelected := func(pod labels.Set) bool { return history.current.matches(pod) || history.previous.matches(pod) }
	for node := range nodesOfSelected(s.followed["Pod"].objectsIn(name.Namespace), isSelected) {
		r.zones.Insert(s.zonesOfNode(node)...)
	}
	return r
}

// nodesOfSelected returns the nodes of those stored pods whose labels are selected. Each node's controller calls it for
// each change of a policy, so it unpacks only the labels of a packed pod, and equal labels only once.
func nodesOfSelected(pods []any, isSelected func(labels.Set) bool) sets.Set[string] {
	nodes := sets.New[string]()
	known := map[packed.Map]bool{}
	for _, pod := range pods {
		switch pod := pod.(type) {
		case *keptPod:
			if isSelected(pod.labels) {
				nodes.Insert(pod.node)
			}
		case packedPod:
			selected, ok := known[pod.Labels()]
			if !ok {
				selected = isSelected(pod.Labels().Unpack())
				known[pod.Labels()] = selected
			}
			if selected {
				nodes.Insert(pod.Node())
			}
		}
	}
	return nodes
}

// spares reports whether the change leaves nothing to do in a zone that shows this condition, which may be nil. A zone
// that has had a problem, or hasn't confirmed the generation before the change, must speak for itself.
func (r reach) spares(zone string, shown *metav1.Condition) bool {
	if r.zones.Has(zone) {
		return false
	}
	return shown == nil || r.since != 0 && shown.ObservedGeneration == r.since && shown.Status == metav1.ConditionTrue
}

// zonesOfNode returns the zones that a node is in, by the rule of controller.Config.Zone.
func (s *Source) zonesOfNode(name string) []string {
	const zoneAnnotation = "k8s.ovn.org/zone-name"
	if node := s.Node(name); node != nil && node.Annotations[zoneAnnotation] != "" {
		return []string{node.Annotations[zoneAnnotation]}
	}
	return []string{"global", name}
}

// zonesWithNodes returns the zones that have a node.
func (s *Source) zonesWithNodes() sets.Set[string] {
	zones := sets.New[string]()
	for _, name := range s.followed["Node"].namesIn("") {
		zones.Insert(s.zonesOfNode(name)...)
	}
	return zones
}
