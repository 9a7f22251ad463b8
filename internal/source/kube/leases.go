// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	typedcoordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
)

// WithStoredLeasesIn sets the namespace in which zones publish the stored leases of their VMs, and returns s. Without one,
// the zone stores the leases of all zones. Call it before controller.New.
func (s *Source) WithStoredLeasesIn(namespace string) *Source {
	s.storedLeases = s.client.leasesIn(namespace)
	return s
}

// StoredLeases returns the Leases of the namespace of WithStoredLeasesIn, or nil if there is none.
func (s *Source) StoredLeases() storedlease.API { return s.storedLeases }

// namespaceLeases gives access to the Leases of one namespace.
type namespaceLeases struct {
	typedcoordinationv1.LeaseInterface
	client *Client
}

func (c *Client) leasesIn(namespace string) namespaceLeases {
	return namespaceLeases{c.typed.CoordinationV1().Leases(namespace), c}
}

// Follow implements storedlease.API. It logs errors and tries again.
func (n namespaceLeases) Follow(ctx context.Context, selector string, changed func(name string, lease *coordinationv1.Lease), synced func()) error {
	leases := newStore()
	leases.filled = synced
	leases.changed = func(namespace, name string) {
		lease, _ := leases.object(namespace, name).(*coordinationv1.Lease)
		changed(name, lease)
	}
	return n.client.followLeases(ctx, n, selector, leases)
}

// Create creates a Lease, and reports the result to the list of dependencies.
func (n namespaceLeases) Create(ctx context.Context, lease *coordinationv1.Lease, options metav1.CreateOptions) (stored *coordinationv1.Lease, err error) {
	err = write(ctx, "write a Lease", isOutage, func(ctx context.Context) error {
		stored, err = n.LeaseInterface.Create(ctx, lease, options)
		return err
	})
	return stored, err
}

// Update updates a Lease, and reports the result to the list of dependencies.
func (n namespaceLeases) Update(ctx context.Context, lease *coordinationv1.Lease, options metav1.UpdateOptions) (stored *coordinationv1.Lease, err error) {
	err = write(ctx, "write a Lease", isOutage, func(ctx context.Context) error {
		stored, err = n.LeaseInterface.Update(ctx, lease, options)
		return err
	})
	return stored, err
}

var errNoAdoptionNamespace = errors.New("the program that embeds the controller has set no namespace for the Leases of adopted addresses")

// WithAdoptionsIn sets the namespace of the Leases that record adopted addresses, and returns s. Without one, no address
// is adopted. Call it before Run.
func (s *Source) WithAdoptionsIn(namespace string) *Source {
	s.adoptionNamespace = namespace
	s.SetGrantLeaseNamespace(namespace)
	return s
}

func (s *Source) adoptionLeases() namespaceLeases {
	return s.client.leasesIn(s.adoptionNamespace)
}

// WatchAdoptions implements controller.AdoptionStore. It logs errors and tries again.
func (s *Source) WatchAdoptions(ctx context.Context, changed func(name string, lease *coordinationv1.Lease), synced func()) error {
	if s.adoptionNamespace == "" {
		synced()
		<-ctx.Done()
		return ctx.Err()
	}
	return s.adoptionLeases().Follow(ctx, adopted.Selector, changed, synced)
}

// followLeases keeps a store in step with the Leases that match a label selector, until ctx ends.
func (c *Client) followLeases(ctx context.Context, api typedcoordinationv1.LeaseInterface, selector string, leases *store) error {
	labelled := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			options.LabelSelector = selector
			return api.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.LabelSelector = selector
			return api.Watch(ctx, options)
		},
	}
	return c.reflect(ctx, "Lease", &coordinationv1.Lease{}, cache.ToListWatcherWithWatchListSemantics(labelled, c.typed), leases)
}

// CreateAdoption implements controller.AdoptionStore.
func (s *Source) CreateAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	if s.adoptionNamespace == "" {
		return errNoAdoptionNamespace
	}
	_, err := s.adoptionLeases().Create(ctx, lease, metav1.CreateOptions{})
	return err
}

// UpdateAdoption implements controller.AdoptionStore.
func (s *Source) UpdateAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	_, err := s.adoptionLeases().Update(ctx, lease, metav1.UpdateOptions{})
	return err
}

// DeleteAdoption implements controller.AdoptionStore.
func (s *Source) DeleteAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	unchanged := &metav1.Preconditions{ResourceVersion: &lease.ResourceVersion}
	return s.adoptionLeases().Delete(ctx, lease.Name, metav1.DeleteOptions{Preconditions: unchanged})
}
