// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// leaseStore is an AdoptionStore in memory. The zero value is empty.
type leaseStore struct {
	lock    sync.Mutex
	leases  map[string]*coordinationv1.Lease
	watches map[*int]func(string, *coordinationv1.Lease)
	writes  int
	// failure is what each call returns instead of working, unless it is nil.
	failure error
	// gate holds each creation back until it is closed, unless it is nil.
	gate chan struct{}
}

func (s *leaseStore) locked(f func()) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.leases == nil {
		s.leases, s.watches = map[string]*coordinationv1.Lease{}, map[*int]func(string, *coordinationv1.Lease){}
	}
	f()
}

func (s *leaseStore) WatchAdoptions(ctx context.Context, changed func(string, *coordinationv1.Lease), synced func()) (err error) {
	id := new(int)
	s.locked(func() {
		err = s.failure
		if err != nil {
			return
		}
		for name, lease := range s.leases {
			changed(name, lease)
		}
		synced()
		s.watches[id] = changed
	})
	if err != nil {
		return err
	}
	<-ctx.Done()
	s.locked(func() { delete(s.watches, id) })
	return ctx.Err()
}

func (s *leaseStore) CreateAdoption(_ context.Context, lease *coordinationv1.Lease) error {
	var gate chan struct{}
	s.locked(func() { gate = s.gate })
	if gate != nil {
		<-gate
	}
	return s.replaceLease(lease.Name, "", lease)
}

func (s *leaseStore) UpdateAdoption(_ context.Context, lease *coordinationv1.Lease) error {
	return s.replaceLease(lease.Name, lease.ResourceVersion, lease)
}

func (s *leaseStore) DeleteAdoption(_ context.Context, lease *coordinationv1.Lease) error {
	return s.replaceLease(lease.Name, lease.ResourceVersion, nil)
}

// replaceLease replaces a version of a Lease. The version "" stands for none, and so does a nil Lease.
func (s *leaseStore) replaceLease(name, version string, lease *coordinationv1.Lease) (err error) {
	resource := coordinationv1.Resource("leases")
	s.locked(func() {
		switch old := s.leases[name]; {
		case s.failure != nil:
			err = s.failure
		case old == nil && version != "":
			err = apierrors.NewNotFound(resource, name)
		case old != nil && version == "":
			err = apierrors.NewAlreadyExists(resource, name)
		case old != nil && old.ResourceVersion != version:
			err = apierrors.NewConflict(resource, name, errors.New("it has changed"))
		}
		if err != nil {
			return
		}
		s.writes++
		delete(s.leases, name)
		if lease != nil {
			lease.ResourceVersion = strconv.Itoa(s.writes)
			s.leases[name] = lease
		}
		for _, changed := range s.watches {
			changed(name, lease)
		}
	})
	return err
}

// records returns the valid records, sorted by the names of their Leases.
func (s *leaseStore) records() (all []adopted.Record) {
	s.locked(func() {
		for _, name := range slices.Sorted(maps.Keys(s.leases)) {
			if r, err := adopted.FromLease(s.leases[name]); err == nil {
				all = append(all, r)
			}
		}
	})
	return all
}

func (s *leaseStore) leaseWrites() (n int) {
	s.locked(func() { n = s.writes })
	return n
}

// failWith makes each call fail with an error; nil ends that.
func (s *leaseStore) failWith(err error) { s.locked(func() { s.failure = err }) }

// holdCreations makes creations wait until the result is called.
func (s *leaseStore) holdCreations() (release func()) {
	gate := make(chan struct{})
	s.locked(func() { s.gate = gate })
	return func() { close(gate) }
}
