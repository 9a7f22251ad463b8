// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// CountNodes is an optional method of cniserver.Pods. It reads one Node, with which the API server says how many remain.
func (c *Client) CountNodes(ctx context.Context) (int, error) {
	list, err := c.typed.CoreV1().Nodes().List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return 0, fmt.Errorf("count the nodes: %w", err)
	}
	if rest := list.RemainingItemCount; rest != nil {
		return len(list.Items) + int(*rest), nil
	}
	return len(list.Items), nil
}
