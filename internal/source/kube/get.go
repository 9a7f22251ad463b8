// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"fmt"
	"strings"

	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GetNAD implements cniserver.Config.GetNAD.
func (c *Client) GetNAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error) {
	return c.dynamic.Resource(NADResource()).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
}

// GetKubeVirtObject is the optional method of cniserver.Pods. Without KubeVirt's CRDs, apierrors.IsNotFound holds
// for the error.
func (c *Client) GetKubeVirtObject(ctx context.Context, kind, namespace, name string) (*unstructured.Unstructured, error) {
	resource := schema.GroupVersionResource{Group: "kubevirt.io", Version: "v1", Resource: strings.ToLower(kind) + "s"}
	return c.dynamic.Resource(resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
}

// ResourceSlices returns what a DRA driver publishes for a node; nothing if the API lacks resource.k8s.io/v1.
func (c *Client) ResourceSlices(ctx context.Context, node, driver string) ([]resourcev1.ResourceSlice, error) {
	selector := fields.Set{resourcev1.ResourceSliceSelectorNodeName: node, resourcev1.ResourceSliceSelectorDriver: driver}
	list, err := c.typed.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{FieldSelector: selector.String()})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the ResourceSlices of driver %s: %w", driver, err)
	}
	return list.Items, nil
}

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
