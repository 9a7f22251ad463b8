// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
)

// WithClusterNetworks has s follow ClusterUserDefinedNetworks too, for their static ranges, and returns s. Call it
// before Run. While the API lacks them, there are none. Run doesn't wait for the right to list them: see IsForbidden.
func (s *Source) WithClusterNetworks() *Source {
	s.followIfAllowed("ClusterUserDefinedNetwork", schema.GroupVersionResource{Group: "k8s.ovn.org", Version: "v1", Resource: "clusteruserdefinednetworks"})
	return s
}

// WithGrants is like WithClusterNetworks for NetworkGrants.
func (s *Source) WithGrants() *Source {
	s.followIfAllowed(v1alpha1.NetworkGrantKind, v1alpha1.NetworkGrantResource())
	return s
}

// IsForbidden reports whether the API has a kind, but has not allowed a list of it yet. When that changes, Run reports a
// change of the kind with an empty name.
func (s *Source) IsForbidden(kind string) bool {
	f, ok := s.followed[kind]
	return ok && f.forbidden.Load()
}

func (s *Source) followIfAllowed(kind string, resource schema.GroupVersionResource) {
	objects := newStore()
	resources := []schema.GroupVersionResource{resource}
	run := func(ctx context.Context) error {
		err := s.client.awaitList(ctx, s.client.selected(resource, fields.Everything()))
		if apierrors.IsForbidden(err) {
			// The API checks the rights first, so it also forbids a kind that it lacks.
			served, discoveryErr := s.client.firstServed(ctx, resources)
			if discoveryErr == nil && served.Empty() {
				_ = objects.Replace(nil, "") // only an object can be invalid
			} else {
				s.client.log.Warn("can't list a kind of object; its static ranges have no effect, but adopted addresses stay reserved", "kind", kind, "err", err)
				objects.markForbidden()
			}
		}
		return s.client.followOptional(ctx, kind, resources, objects)
	}
	s.followed[kind] = followed{store: objects, run: run}
}
