// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package storedlease

import (
	"context"
	"maps"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// nodeCheckPeriod is how often a zone checks whether its node has registered again.
const nodeCheckPeriod = 30 * time.Second

// ZoneLease returns the Lease which announces that a zone publishes the leases of its VMs. node is the node that the zone
// is named after, or nil. Kubernetes deletes the Lease together with that node.
func ZoneLease(zone string, node *corev1.Node) *coordinationv1.Lease {
	meta := metav1.ObjectMeta{Labels: map[string]string{Key: kindZone}}
	id := zone
	if node != nil {
		// The Lease of an earlier node with this name may still await its deletion, so each node has its own.
		id += "/" + string(node.UID)
		meta.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}}
	}
	meta.Name = hashedName("stored-leases-of-zone", id)
	return &coordinationv1.Lease{ObjectMeta: meta, Spec: coordinationv1.LeaseSpec{HolderIdentity: &zone}}
}

// RunAnnouncer announces a zone, and does so again whenever its node has registered again, until ctx ends. cachedNode
// returns the node with a name, or nil. A Lease that an administrator deletes for a rollback stays deleted.
func (s *Store) RunAnnouncer(ctx context.Context, zone string, cachedNode func(name string) *corev1.Node) error {
	owner := cachedNode(zone)
	if err := s.announce(ctx, ZoneLease(zone, owner)); err != nil {
		return err
	}
	for owner != nil && backoff.Sleep(ctx, nodeCheckPeriod) == nil {
		node := cachedNode(zone)
		if node == nil || node.UID == owner.UID {
			continue
		}
		owner = node
		if err := s.announce(ctx, ZoneLease(zone, owner)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// announce waits until all records are written, and then creates a zone's Lease. It keeps trying until ctx ends.
func (s *Store) announce(ctx context.Context, lease *coordinationv1.Lease) error {
	for s.Unwritten() > 0 {
		if err := backoff.Sleep(ctx, minRetry); err != nil {
			return err
		}
	}
	for failures := 0; ; failures++ {
		_, err := s.api.Create(ctx, lease, metav1.CreateOptions{})
		if err == nil || apierrors.IsAlreadyExists(err) {
			return nil
		}
		s.log.Warn("can't create the zone's Lease, so all zones store the leases of its VMs; trying again", "lease", lease.Name, "err", err)
		if err := backoff.Sleep(ctx, backoff.Delay(minRetry, maxRetry, failures)); err != nil {
			return err
		}
	}
}

// WatchZones calls changed for each zone that has announced itself, then synced once, then changed for each change, until
// ctx ends.
func (s *Store) WatchZones(ctx context.Context, changed func(zone string, publishes bool), synced func()) error {
	zones := map[string]string{} // by the name of the Lease
	return s.api.Follow(ctx, Key+"="+kindZone, func(name string, lease *coordinationv1.Lease) {
		if lease == nil || lease.Spec.HolderIdentity == nil {
			zone := zones[name]
			delete(zones, name)
			hasAnother := slices.Contains(slices.Collect(maps.Values(zones)), zone)
			changed(zone, hasAnother)
			return
		}
		zones[name] = *lease.Spec.HolderIdentity
		changed(zones[name], true)
	}, synced)
}
