// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// API is the part of the Kubernetes API through which a node offers its resources. The nodes' Leases are all in one namespace.
type API interface {
	// FollowNADs calls changed for each NAD, then synced, and then changed for each change until ctx ends. nad is nil if it was
	// deleted. A NAD that names none of our resources may be treated as if it didn't exist.
	FollowNADs(ctx context.Context, changed func(namespace, name string, nad *unstructured.Unstructured), synced func()) error
	// FollowNode calls changed for each version of a Node, until ctx ends.
	FollowNode(ctx context.Context, name string, changed func(*corev1.Node)) error
	// ListNodes returns one page of Nodes. Like ListPodsOn, it must not answer from a cache that may lag behind.
	ListNodes(context.Context, metav1.ListOptions) (*corev1.NodeList, error)
	// PatchNodeStatus applies a JSON merge patch to a Node's subresource status.
	PatchNodeStatus(ctx context.Context, node string, patch []byte) error
	// ListPodsOn returns the pods that are bound to a node.
	ListPodsOn(ctx context.Context, node string) (*corev1.PodList, error)
	// FollowLeases calls changed for each version of the Leases that match a label selector, until ctx ends. lease is nil if it
	// was deleted or no longer matches.
	FollowLeases(ctx context.Context, selector string, changed func(name string, lease *coordinationv1.Lease)) error
	// ListLeases returns one page of Leases. It must not answer from a cache that may lag behind.
	ListLeases(context.Context, metav1.ListOptions) (*coordinationv1.LeaseList, error)
	// PutLease creates a Lease, or replaces its labels, annotations and owners. If lease is nil, it deletes any of that name.
	PutLease(ctx context.Context, name string, lease *coordinationv1.Lease) error
}
