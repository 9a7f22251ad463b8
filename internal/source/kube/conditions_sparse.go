// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
)

// WithSparseConditions makes the zone omit its condition from a policy or QoS that selects none of its pods and has no
// problem, and returns s. This is not the default, because scripts may wait for the condition of any zone. Without zones
// it has no effect. Call it before Run.
func (s *Source) WithSparseConditions() *Source {
	if s.author.zone != "" {
		s.idle = sets.New[objectName]()
	}
	return s
}

// SetIdle records whether a policy or QoS selects no pod in the zone. It returns true if the condition now waits for the next
// Report, which follows the write of the rules.
func (s *Source) SetIdle(kind, namespace, name string, isIdle bool) (changed bool) {
	if s.idle == nil || s.author.speaksForZone(kind) { // OVN-Kubernetes' cluster manager waits for all zones
		return false
	}
	o := objectName{kind, cache.NewObjectName(namespace, name)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle.Has(o) == isIdle {
		return false
	}
	if isIdle {
		s.idle.Insert(o)
	} else {
		s.idle.Delete(o)
	}
	delete(s.judged, o)
	return true
}

// isNeededWhileIdle reports whether a zone in which an object selects no pod shows a verdict all the same. A true condition
// stays until the object changes, so that pods which come and go cause no further writes.
func (v verdict) isNeededWhileIdle(by author, object *unstructured.Unstructured) bool {
	shown := conditionOf(object, by)
	return v.Failure != "" || shown != nil && shown.Status == metav1.ConditionTrue && shown.ObservedGeneration == v.Generation
}
