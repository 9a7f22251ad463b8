// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package storedlease

import (
	"context"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
)

// ZoneLease returns the Lease which announces that a zone publishes the leases of its VMs.
func ZoneLease(zone string) *coordinationv1.Lease {
	return &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: hashedName("stored-leases-of-zone", zone), Labels: map[string]string{Key: kindZone}},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: &zone},
	}
}

// Announce waits until all records are written, and then creates a zone's Lease. It keeps trying until ctx ends. node is
// the node that the zone is named after, or nil. Kubernetes deletes the Lease together with that node.
func (s *Store) Announce(ctx context.Context, zone string, node *corev1.Node) error {
	lease := ZoneLease(zone)
	if node != nil {
		lease.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}}
	}
	for s.hasUnwritten() {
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
			changed(zones[name], false)
			delete(zones, name)
			return
		}
		zones[name] = *lease.Spec.HolderIdentity
		changed(zones[name], true)
	}, synced)
}
