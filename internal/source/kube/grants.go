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
// before Run. While the API lacks them, or refuses to list them, there are none.
func (s *Source) WithClusterNetworks() *Source {
	s.followIfAllowed("ClusterUserDefinedNetwork", schema.GroupVersionResource{Group: "k8s.ovn.org", Version: "v1", Resource: "clusteruserdefinednetworks"})
	return s
}

// WithGrants is like WithClusterNetworks for NetworkGrants.
func (s *Source) WithGrants() *Source {
	s.followIfAllowed(v1alpha1.NetworkGrantKind, v1alpha1.NetworkGrantResource())
	return s
}

func (s *Source) followIfAllowed(kind string, resource schema.GroupVersionResource) {
	objects := newStore()
	run := func(ctx context.Context) error {
		if err := s.client.awaitList(ctx, s.client.selected(resource, fields.Everything())); apierrors.IsForbidden(err) {
			s.client.log.Warn("can't list a kind of object; if any exist, their static ranges and the addresses that stopped VMs keep in them are not reserved", "kind", kind, "err", err)
			_ = objects.Replace(nil, "") // so that the controller doesn't wait for them; only an object can be invalid
		}
		return s.client.followOptional(ctx, kind, []schema.GroupVersionResource{resource}, objects)
	}
	s.followed[kind] = followed{store: objects, run: run}
}
