// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package migrate is the home of the migrations of Kubernetes objects, apart from the annotation of pods: Leases, Nodes,
// NetworkGrants, CRDs and conditions. An object has no format number, so a step goes by what the object lacks or has left over.
// Each step names the last format that needs it. The formats are listed in docs/development/compatibility.md.
//
// These take a request to the API, so they are part of the code that writes the object:
//
//   - Format 2 writes the condition of a NetworkQoS without the plugin type's prefix. kubestatus.Writer.withdrawSharedCondition
//     removes it.
//   - Format 7 has the labels of the network tests on the Node. patchFor in package scheduling removes them, and the admission
//     policy for Nodes allows that.
//   - A CRD of any format that was applied from a file has no digest. manifestDigests in package installation recognizes it.
//
// This is a decision, so it stays beside its rule:
//
//   - Format 4 can have a record of an adopted address for each network of a segment. That of a port's own network then
//     decides (arbiter.Arbiter.recordAgainst).
package migrate

import (
	"maps"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

// TestsLease returns the Lease with a node's network tests in today's format. A nil Lease stays nil. It modifies neither object, and
// the result is only for reading.
func TestsLease(node *corev1.Node, lease *coordinationv1.Lease) *coordinationv1.Lease {
	if lease == nil {
		return nil
	}
	return withHostsOfFormat7(node, lease)
}

// withHostsOfFormat7 takes the hosts that have answered from a Node that has a proof. Only format 7 writes one there, so the Lease
// is from before a rollback to that format, and out of date.
func withHostsOfFormat7(node *corev1.Node, lease *coordinationv1.Lease) *coordinationv1.Lease {
	for name, onNode := range noderesource.ReportsOf(node) {
		if onNode.Proof == 0 {
			continue
		}
		tests := noderesource.Reports{}
		maps.Copy(tests, noderesource.ReportsOf(lease))
		test := tests[name]
		test.Peer, test.Neighbor = onNode.Peer, onNode.Neighbor
		tests[name] = test
		lease = lease.DeepCopy()
		metav1.SetMetaDataAnnotation(&lease.ObjectMeta, noderesource.Annotation, tests.Format())
	}
	return lease
}
