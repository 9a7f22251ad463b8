// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

var definitionResource = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}

// watchDefinition calls served with the first of some versions of a resource that its CustomResourceDefinition serves,
// or with the zero value, now and after each change. It returns when ctx ends, or at once if that isUnavailable.
func (c *Client) watchDefinition(ctx context.Context, resources []schema.GroupVersionResource, served func(schema.GroupVersionResource)) error {
	name := resources[0].GroupResource().String()
	from := c.selected(definitionResource, fields.OneTermEqualSelector("metadata.name", name))
	if err := c.awaitList(ctx, from); err != nil {
		return err
	}
	definitions := newStore()
	definitions.filled = func() {
		definition, _ := definitions.object("", name).(*unstructured.Unstructured)
		resource := firstDefined(definition, resources)
		c.withoutStatus.Store(resources[0].GroupResource(), !resource.Empty() && !definesStatus(definition, resource.Version))
		served(resource)
	}
	definitions.changed = func(string, string) { definitions.filled() }
	return c.reflect(ctx, "CustomResourceDefinition", &unstructured.Unstructured{}, from, definitions)
}

// awaitList returns nil when a list has succeeded, and an error when ctx ends or the list isUnavailable.
func (c *Client) awaitList(ctx context.Context, from *cache.ListWatch) error {
	for {
		_, err := from.ListWithContext(ctx, metav1.ListOptions{ResourceVersion: "0"})
		if err == nil || isUnavailable(err) || ctx.Err() != nil {
			return err
		}
		c.log.Warn("can't find out whether the Kubernetes API serves a kind of object", "err", err)
		if err := backoff.Sleep(ctx, retryInterval); err != nil {
			return err
		}
	}
}

// isUnavailable reports whether the API has refused a list in a way that no retry changes.
func isUnavailable(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsNotFound(err) }

// firstDefined returns the first of the resources that a definition, which may be nil, serves; else the zero value.
func firstDefined(definition *unstructured.Unstructured, resources []schema.GroupVersionResource) schema.GroupVersionResource {
	if definition == nil || !isEstablished(definition) {
		return schema.GroupVersionResource{}
	}
	for _, r := range resources {
		for _, version := range objectsAt(definition.Object, "spec", "versions") {
			if version["name"] == r.Version && version["served"] == true {
				return r
			}
		}
	}
	return schema.GroupVersionResource{}
}

// definesStatus reports whether a version in a definition has the status subresource.
func definesStatus(definition *unstructured.Unstructured, version string) bool {
	return slices.ContainsFunc(objectsAt(definition.Object, "spec", "versions"), func(v map[string]any) bool {
		_, found, _ := unstructured.NestedFieldNoCopy(v, "subresources", "status")
		return found && v["name"] == version
	})
}

// lacksStatus reports whether the objects of a resource are known to have no status that could be written.
func (c *Client) lacksStatus(resource schema.GroupResource) bool {
	lacks, _ := c.withoutStatus.Load(resource)
	return lacks == true
}

func isEstablished(definition *unstructured.Unstructured) bool {
	for _, condition := range objectsAt(definition.Object, "status", "conditions") {
		if condition["type"] == "Established" {
			return condition["status"] == string(metav1.ConditionTrue)
		}
	}
	return false
}
