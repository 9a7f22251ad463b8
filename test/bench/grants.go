// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// grants measures the edit of one NetworkGrant among few and among many. Each grant is for a namespace of its own, and
// the network has as many VMs as grants.
func (b *bench) grants(ctx context.Context) error {
	few, many, edits := b.sized(100, 2), b.sized(1000, 4), b.sized(100, 1)
	return withPopulation(ctx, 1, 1, smallPod(), func(p *population) error {
		p.hasVMs = true
		return b.simulate(ctx, p, false, nil, func(s *simulation) error {
			small, err := s.editAmongGrants(ctx, few, edits)
			if err != nil {
				return err
			}
			large, err := s.editAmongGrants(ctx, many, edits)
			if err != nil {
				return err
			}
			t := table{title: "NetworkGrants on one network: the controller, a northbound database without ovn-northd"}
			t.add(row{
				figure:    fmt.Sprintf("CPU for an edited range and its status, %d grants", many),
				got:       fmt.Sprintf("%.1f ms", large),
				yardstick: fmt.Sprintf("among %d grants %.1f ms", few, small),
				ratio:     large / small,
			}.atMost(2))
			return t.print()
		})
	})
}

// editAmongGrants lets the network grow, and returns the controller's processor time for one edit, in milliseconds.
func (s *simulation) editAmongGrants(ctx context.Context, grants, edits int) (float64, error) {
	const size = 16
	progress("grants: growing to %d", grants)
	if err := s.stop(); err != nil { // A running watch can miss seeded pods, because many share a resource version.
		return 0, err
	}
	for i := range grants {
		if err := s.applyGrant(ctx, i, size); err != nil {
			return 0, err
		}
	}
	if err := s.grow(ctx, grants, 0); err != nil {
		return 0, err
	}
	if err := s.start(); err != nil {
		return 0, err
	}
	ctx, end := s.running.Guard(ctx)
	defer end()
	if err := s.awaitAll(ctx); err != nil {
		return 0, err
	}
	for i := range grants {
		if err := s.awaitGrant(ctx, i, size); err != nil {
			return 0, err
		}
	}
	before, err := s.running.idle(ctx)
	if err != nil {
		return 0, err
	}
	for i := range edits {
		if err := s.applyGrant(ctx, i, 2*size); err != nil {
			return 0, err
		}
		if err := s.awaitGrant(ctx, i, 2*size); err != nil {
			return 0, err
		}
	}
	after, err := s.running.idle(ctx)
	return times.Milliseconds(after-before) / float64(edits), err
}

func grantName(i int) string { return fmt.Sprint("team", i) }

// applyGrant gives the i-th grant a range of up to 64 addresses.
func (s *simulation) applyGrant(ctx context.Context, i, size int) error {
	first := i % 4 * 64
	addresses := fmt.Sprintf("10.100.%d.%d-10.100.%[1]d.%[3]d", i/4, first, first+size-1)
	grant := fmt.Sprintf(`
apiVersion: %s
kind: NetworkGrant
metadata: {name: %s}
spec:
  network: {name: %s}
  namespaces: [%[2]s]
  ranges: [{addresses: %[4]s, subnet: 10.0.0.0/8, gateway: 10.255.255.254}]`, v1alpha1.NetworkGrantResource().GroupVersion(), grantName(i), s.tenant(0), addresses)
	api := s.plane.Dynamic.Resource(v1alpha1.NetworkGrantResource())
	_, err := api.Patch(ctx, grantName(i), types.ApplyPatchType, []byte(grant), metav1.PatchOptions{FieldManager: "bench"})
	return err
}

// awaitGrant waits until the status of the i-th grant shows its size.
func (s *simulation) awaitGrant(ctx context.Context, i, size int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return poll.Wait(ctx, func() error {
		grant, err := s.plane.Dynamic.Resource(v1alpha1.NetworkGrantResource()).Get(ctx, grantName(i), metav1.GetOptions{})
		if err != nil {
			return err
		}
		if free, _, _ := unstructured.NestedInt64(grant.Object, "status", "free"); free != int64(size) {
			return fmt.Errorf("NetworkGrant %s has the status %v, want %d free addresses", grantName(i), grant.Object["status"], size)
		}
		return nil
	})
}
