// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package noderesource

import (
	"cmp"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// LeasePrefix and a node's name are the name of the Lease in which that node publishes its tests. The admission policy has it too.
const LeasePrefix = "network-tests-"

// A Lease's labels are an index of its reports. They let a daemon find the few Leases that concern it without reading all of them.
// v0.7.0 has them on the Node.
const (
	answeredPrefix = "answered." + Prefix
	asksPrefix     = "asks." + Prefix
)

// AnsweredLabel returns the label of the Leases that have a Proof for a resource.
func AnsweredLabel(name corev1.ResourceName) string {
	return answeredPrefix + strings.TrimPrefix(string(name), Prefix)
}

// AsksLabel returns the label of the Leases that a node watches: its own, and those that have a Challenge for it.
func AsksLabel(node string) string { return asksPrefix + digest(node) }

// IsOurLabel reports whether a label is of one of these two kinds.
func IsOurLabel(key string) bool {
	return strings.HasPrefix(key, answeredPrefix) || strings.HasPrefix(key, asksPrefix)
}

// Labels returns the index of these reports.
func (all Reports) Labels() map[string]string {
	labels := map[string]string{}
	for name, r := range all {
		if r.Proof != 0 {
			labels[AnsweredLabel(name)] = ""
		}
		if r.Challenge.Node != "" {
			labels[AsksLabel(r.Challenge.Node)] = ""
		}
	}
	return labels
}

// Lease returns a node's Lease with the fields that are for the comparison, or nil if no report has any.
func (all Reports) Lease(node *corev1.Node) *coordinationv1.Lease {
	tests := Reports{}
	for name, r := range all {
		test := Report{Peer: r.Peer, Proof: r.Proof, Neighbor: r.Neighbor, Challenge: r.Challenge}
		if test != (Report{}) {
			tests[name] = test
		}
	}
	if len(tests) == 0 {
		return nil
	}
	labels := tests.Labels()
	labels[AsksLabel(node.Name)] = ""
	return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{
		Name:            LeasePrefix + node.Name,
		Labels:          labels,
		Annotations:     map[string]string{Annotation: tests.Format()},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}},
	}}
}

// ForNode returns the reports as a Node has them, so that they don't change with each test. The first hosts that have answered stay
// on it, because a daemon that starts without the Lease, as after a rollback, might not find them again.
func (all Reports) ForNode(node *corev1.Node) Reports {
	present := ReportsOf(node)
	lasting := Reports{}
	for name, r := range all {
		r.Proof = 0
		r.Challenge = Challenge{}
		if old := present[name]; old.Withheld == r.Withheld {
			r.Peer = cmp.Or(old.Peer, r.Peer)
			r.Neighbor = cmp.Or(old.Neighbor, r.Neighbor)
		}
		lasting[name] = r
	}
	return lasting
}

// Restore returns the reports that a daemon has left on its Node and its Lease, which may be nil.
func Restore(node *corev1.Node, lease *coordinationv1.Lease) Reports {
	all := ReportsOf(node)
	if lease == nil {
		return all
	}
	tests := ReportsOf(lease)
	for name, r := range all {
		r.Peer = tests[name].Peer
		r.Neighbor = tests[name].Neighbor
		r.Proof = tests[name].Proof // Any other proof would look like the reply to a challenge.
		all[name] = r
	}
	return all
}
