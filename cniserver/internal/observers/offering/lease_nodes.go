// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"context"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

// nodesAsLeases serves a program that embeds the daemon with the API of v0.7.0, which has no Leases. Its tests stay on the Nodes.
type nodesAsLeases struct{ API }

func asLease(node *corev1.Node) *coordinationv1.Lease {
	return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: noderesource.LeasePrefix + node.Name, Annotations: node.Annotations}}
}

func (n nodesAsLeases) FollowLeases(ctx context.Context, selector string, changed func(string, *coordinationv1.Lease)) error {
	return n.FollowNodes(ctx, metav1.ListOptions{LabelSelector: selector}, func(node *corev1.Node) {
		lease := asLease(node)
		changed(lease.Name, lease)
	})
}

func (n nodesAsLeases) ListLeases(ctx context.Context, options metav1.ListOptions) (*coordinationv1.LeaseList, error) {
	options.FieldSelector = strings.Replace(options.FieldSelector, noderesource.LeasePrefix, "", 1)
	nodes, err := n.ListNodes(ctx, options)
	if err != nil {
		return nil, err
	}
	list := &coordinationv1.LeaseList{ListMeta: nodes.ListMeta}
	for i := range nodes.Items {
		list.Items = append(list.Items, *asLease(&nodes.Items[i]))
	}
	return list, nil
}

// PutLease does nothing, because the publisher writes the tests with the rest of the Node.
func (nodesAsLeases) PutLease(context.Context, string, *coordinationv1.Lease) error { return nil }
