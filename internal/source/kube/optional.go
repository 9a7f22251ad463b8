// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// followOptional follows the objects of a kind while the API serves one of the resources. While it
// serves none, there are no such objects.
func (c *Client) followOptional(ctx context.Context, kind string, resources []schema.GroupVersionResource, s *store) error {
	return c.followServed(ctx, kind, resources, s, func(ctx context.Context, r schema.GroupVersionResource) error {
		return c.reflect(ctx, kind, &unstructured.Unstructured{}, c.objects(r), s)
	})
}

// reflectFunc keeps a store in step with a resource until ctx ends.
type reflectFunc func(context.Context, schema.GroupVersionResource) error

// followServed is followOptional for any way of reading the objects.
func (c *Client) followServed(ctx context.Context, kind string, resources []schema.GroupVersionResource, s cache.ReflectorStore, reflect reflectFunc) error {
	var current *schema.GroupVersionResource
	stop := func() {}
	defer func() { stop() }()
	follow := func(served schema.GroupVersionResource) {
		if current != nil && *current == served {
			return
		}
		current = &served
		stop()
		stop = c.startFollowing(ctx, kind, served, s, reflect)
	}
	err := c.watchDefinition(ctx, resources, follow)
	if !isUnavailable(err) {
		return err
	}
	c.log.Info("can't watch the CustomResourceDefinition of a kind; polling the API's discovery instead", "kind", kind, "err", err)
	return c.pollDiscovery(ctx, kind, resources, follow)
}

// startFollowing keeps s in step with a resource, which may be the zero value, until ctx ends or stop is called.
func (c *Client) startFollowing(ctx context.Context, kind string, r schema.GroupVersionResource, s cache.ReflectorStore, reflect reflectFunc) (stop func()) {
	if r.Empty() {
		c.log.Info("the Kubernetes API doesn't serve a kind of object", "kind", kind)
		_ = s.Replace(nil, "") // only an object can be invalid
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var ended sync.WaitGroup
	ended.Go(func() { _ = reflect(ctx, r) })
	return func() {
		cancel()
		ended.Wait()
	}
}

// discoveryInterval is the time between checks of what the API serves.
const discoveryInterval = 10 * time.Second

// pollDiscovery is like watchDefinition, and needs no rights.
func (c *Client) pollDiscovery(ctx context.Context, kind string, resources []schema.GroupVersionResource, served func(schema.GroupVersionResource)) error {
	var f following
	for {
		wait := discoveryInterval
		resource, err := c.firstServed(ctx, resources)
		switch {
		case err != nil:
			if ctx.Err() == nil {
				c.log.Warn("can't find out whether the Kubernetes API serves a kind of object", "kind", kind, "err", err)
			}
			wait = retryInterval
		case f.see(resource):
			served(resource)
		case f.missed:
			wait = retryInterval
		}
		if err := backoff.Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// following says which resource of a kind is followed.
type following struct {
	resource schema.GroupVersionResource // the zero value for nothing
	known    bool                        // whether see was called before
	missed   bool                        // whether the API lacked the resource at the last look
}

// see notes what the API serves, and reports whether that has to be followed from now on. A
// resource has to be missing twice before it is given up. One of several API servers may know it
// later than others, and without policies pods are denied nothing.
func (f *following) see(served schema.GroupVersionResource) (change bool) {
	if served.Empty() && !f.resource.Empty() && !f.missed {
		f.missed = true
		return false
	}
	change = !f.known || served != f.resource
	*f = following{resource: served, known: true}
	return change
}

// firstServed returns the first of the resources that the API serves, or the zero value.
func (c *Client) firstServed(ctx context.Context, resources []schema.GroupVersionResource) (schema.GroupVersionResource, error) {
	for _, r := range resources {
		data, err := c.typed.Discovery().RESTClient().Get().AbsPath("/apis", r.Group, r.Version).
			SetHeader("Accept", "application/json").DoRaw(ctx)
		if apierrors.IsNotFound(err) {
			continue
		}
		var list metav1.APIResourceList
		if err == nil {
			err = json.Unmarshal(data, &list)
		}
		if err != nil {
			return schema.GroupVersionResource{}, fmt.Errorf("discover %s: %w", r, err)
		}
		if slices.ContainsFunc(list.APIResources, func(found metav1.APIResource) bool { return found.Name == r.Resource }) {
			return r, nil
		}
	}
	return schema.GroupVersionResource{}, nil
}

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
