// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
)

// publishingSource is a source with which a zone publishes its stored leases.
type publishingSource struct {
	*memory
	api *leaseAPI
}

func (s publishingSource) StoredLeases() storedlease.API { return s.api }

// leaseAPI is a storedlease.API in memory.
type leaseAPI struct {
	leaseStore
	gets      atomic.Int32
	searches  atomic.Int32 // counts the lists of the records with one address
	overQuota atomic.Bool  // makes Create fail
}

func (a *leaseAPI) Get(_ context.Context, name string, _ metav1.GetOptions) (lease *coordinationv1.Lease, err error) {
	a.gets.Add(1)
	a.locked(func() { lease, err = a.leases[name], a.failure })
	if lease == nil && err == nil {
		return nil, apierrors.NewNotFound(coordinationv1.Resource("leases"), name)
	}
	return lease, err
}

func (a *leaseAPI) List(_ context.Context, opts metav1.ListOptions) (*coordinationv1.LeaseList, error) {
	selector, err := labels.Parse(opts.LabelSelector)
	if err != nil {
		return nil, err
	}
	if strings.Contains(opts.LabelSelector, "address") {
		a.searches.Add(1)
	}
	list := &coordinationv1.LeaseList{}
	a.locked(func() {
		for _, lease := range a.leases {
			if selector.Matches(labels.Set(lease.Labels)) {
				list.Items = append(list.Items, *lease)
			}
		}
	})
	return list, nil
}

func (a *leaseAPI) Create(_ context.Context, lease *coordinationv1.Lease, _ metav1.CreateOptions) (*coordinationv1.Lease, error) {
	if a.overQuota.Load() {
		return nil, errors.New("exceeded quota")
	}
	return lease, a.replaceLease(lease.Name, "", lease)
}

func (a *leaseAPI) Update(_ context.Context, lease *coordinationv1.Lease, _ metav1.UpdateOptions) (*coordinationv1.Lease, error) {
	return lease, a.replaceLease(lease.Name, lease.ResourceVersion, lease)
}

func (a *leaseAPI) Delete(_ context.Context, name string, opts metav1.DeleteOptions) error {
	return a.replaceLease(name, *opts.Preconditions.ResourceVersion, nil)
}

func (a *leaseAPI) Follow(ctx context.Context, labelSelector string, changed func(string, *coordinationv1.Lease), synced func()) error {
	selector, err := labels.Parse(labelSelector)
	if err != nil {
		return err
	}
	matched := map[string]bool{}
	return a.WatchAdoptions(ctx, func(name string, lease *coordinationv1.Lease) {
		if lease != nil {
			matched[name] = selector.Matches(labels.Set(lease.Labels))
		}
		if matched[name] {
			changed(name, lease)
		}
	}, synced)
}
