// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
)

// nadCache is a cluster that reads each NetworkAttachmentDefinition once, so that all checks see the same version.
type nadCache struct {
	cluster
	read map[types.NamespacedName]nadResult
}

type nadResult struct {
	nad *unstructured.Unstructured
	err error
}

func newNADCache(from cluster) *nadCache {
	return &nadCache{cluster: from, read: map[types.NamespacedName]nadResult{}}
}

func (c *nadCache) NAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error) {
	key := types.NamespacedName{Namespace: namespace, Name: name}
	result, ok := c.read[key]
	if !ok {
		result.nad, result.err = c.cluster.NAD(ctx, namespace, name)
		c.read[key] = result
	}
	return result.nad, result.err
}

func (c *nadCache) NADConfig(ctx context.Context, namespace, name string) (string, error) {
	nad, err := c.NAD(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	config, _, err := unstructured.NestedString(nad.Object, "spec", "config")
	return config, err
}

func (c *nadCache) NADOwner(ctx context.Context, namespace, name string) *metav1.OwnerReference {
	nad, err := c.NAD(ctx, namespace, name)
	if err != nil {
		return nil
	}
	return metav1.GetControllerOf(nad)
}
