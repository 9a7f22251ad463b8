// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// PodUpdate is what follows at once from a pod's new state.
type PodUpdate struct {
	// Attached means that the pod is in our zone, and that its annotation has entries or can't be read.
	Attached bool
	// Problems are those of the annotation as a whole.
	Problems []problem.Problem
	// Guests are the ports that the pod had before, and about which a learner may have heard something.
	Guests []GuestUpdate
}

// SetPod stores a pod; nil means that it is gone.
func (st *State) SetPod(o object.Ref, from *corev1.Pod) PodUpdate {
	var p *pod
	if from != nil {
		p = parsePod(from, st.annotation)
	}
	name := o.NamespacedName()
	update := PodUpdate{Guests: st.learner.guestUpdates(st.objects.pods.Get(name), p)}
	st.storePod(name, p)
	if st.objects.placeOf(p) == here {
		update.Attached = p.err != nil || len(p.entries) > 0
		update.Problems = p.problems(o)
	}
	return update
}

// NADInfo says which OVN network a NAD names, and who serves it.
type NADInfo struct {
	Name    string // namespace/name
	Created time.Time
	Declaration
	// Ours means that it is a DHCP network of our plugin type, Valid that its configuration is valid, too.
	Ours, Valid bool
}

// SetNAD stores a NetworkAttachmentDefinition. nil means that it is gone; the result is the zero value then.
func (st *State) SetNAD(o object.Ref, from *unstructured.Unstructured) NADInfo {
	if from == nil {
		st.objects.nads.Set(o.NamespacedName(), nil, false)
		return NADInfo{}
	}
	n := parseNAD(from, st.plugin)
	st.objects.nads.Set(o.NamespacedName(), n, true)
	return NADInfo{Name: n.name, Created: n.created, Declaration: n.declared, Ours: n.ours, Valid: n.conf != nil}
}

// SetNode stores a node; nil means that it is gone. If it has changed, SetNode returns the pods on it, which the caller
// has to set again.
func (st *State) SetNode(name string, from *corev1.Node) (pods []object.Ref) {
	var n *node
	if from != nil {
		n = parseNode(from)
	}
	old := st.objects.nodes.Peek(name)
	if !st.objects.nodes.Set(name, n, n != nil) {
		return nil
	}
	st.objects.countNode(name, n, +1) // first, so that nothing seems to change that stays the same
	st.objects.countNode(name, old, -1)
	for pod := range st.objects.podsByNode.Get(name) {
		pods = append(pods, object.Pod(pod))
	}
	return pods
}

// SetNamespace stores a namespace, and returns its problems. nil means that it is gone.
func (st *State) SetNamespace(name string, from *unstructured.Unstructured) []problem.Problem {
	var labels map[string]string
	if from != nil {
		labels = map[string]string{corev1.LabelMetadataName: name}
		maps.Copy(labels, from.GetLabels())
	}
	st.objects.namespaces.Set(name, labels, labels != nil)
	return st.logging.set(name, from)
}

// SetPolicy stores a MultiNetworkPolicy or a NetworkQoS, and reports whether it has changed. nil means that it is gone.
func (st *State) SetPolicy(o object.Ref, from *unstructured.Unstructured) (changed bool) {
	var r *policyObject
	if from != nil {
		r = parsePolicyObject(from)
	}
	if !st.policyObjects.all.Set(o, r, r != nil) {
		return false
	}
	st.derivations.Begin(rowgroup.Compile(o))
	return true
}

// SetHolder records who else holds a network, in words for the problems of its NADs; "" means that we may serve it.
func (st *State) SetHolder(network, holder string) {
	st.networks.foreign.Set(network, holder, holder != "")
}
