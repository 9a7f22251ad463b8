// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package portsync makes an attachment's nftables rules, its port in Open vSwitch and its entry in the pod's annotation match
// its record and its lease.
//
// After the ADD, an event only changes that state and calls [Syncer.Sync]. Each of the three steps reads the present state
// itself and writes what differs, so the same steps also repair whatever another program has removed or changed. For that
// each is a check of its own, since an outage of the API or of Open vSwitch must not delay the other two.
package portsync

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// portTimeout is how long Sync waits for Open vSwitch, before it leaves the port to the check.
const portTimeout = time.Second

// Syncer applies the state of a node's attachments.
type Syncer struct {
	Ports      state.Ports
	Filters    Filters
	Switch     Switch
	Interfaces Interfaces
	Pods       *podapi.Writer
	// HasLeaseNews is dhcp.Keeper.HasUnreportedChange. It may be nil.
	HasLeaseNews func(key string) bool
	// Reconciler must have the Syncer's Checks.
	Reconciler *reconcile.Reconciler
	Log        *slog.Logger

	// postponed has the keys of the attachments whose renewal waits for WriteProblems.
	postponed sync.Map
}

// Filters is the part of filter.Filters that a Syncer uses.
type Filters interface {
	Apply(key string) error
	NeedsRepair(state.Attachment) bool
	Failure(key string) error
	TakeFailure(key string) error
}

// Switch is the part of vswitch.Switch that a Syncer uses.
type Switch interface {
	SyncPort(ctx context.Context, a state.Attachment, want func() (vswitch.WantedPort, bool)) error
}

// Interfaces is the part of podif.Interfaces that a Syncer uses.
type Interfaces interface {
	IsPlugged(state.Attachment) bool
}

// News says whether the caller of Sync has news about the IPv4 lease. Otherwise the entry may know more than the node: the
// controller writes learned addresses, and the node only estimates the times of a lease that it has resumed.
type News bool

const (
	// SameLease leaves the entry's lease as it is, unless that contradicts the node's.
	SameLease News = false
	// NewLease writes the node's lease with its times.
	NewLease News = true
)

// Func is the type of Syncer.Sync.
type Func func(ctx context.Context, key string, news News) (podnet.Entry, error)

// Sync applies the present state of an attachment, if that is live. It may be called with or without the attachment's lock.
//
// It returns the entry as the pod has it now, or the zero Entry if the attachment has none. The error is that of writing the
// entry, which the caller has to repeat. The other steps are repeated by their checks.
func (s *Syncer) Sync(ctx context.Context, key string, news News) (podnet.Entry, error) {
	a, ok := s.Ports.Records.Get(key)
	if !ok || a.State != state.Live {
		return podnet.Entry{}, nil
	}
	if a.UsesObservedGuestAddress() { // the guest already has its address, and waits only for the entry
		entry, err := s.syncEntry(ctx, a, news)
		s.syncNode(ctx, a)
		return entry, err
	}
	s.syncNode(ctx, a)
	return s.syncEntry(ctx, a, news)
}

// SyncEventually is Sync for a caller that can't repeat it. A check repeats a failed write of the entry, so there is no error.
func (s *Syncer) SyncEventually(ctx context.Context, key string, news News) {
	if _, err := s.Sync(ctx, key, news); err != nil {
		s.Reconciler.Schedule(checkUnwritten(news), key, restoreInterval)
	}
}

// syncNode takes the steps that need no API.
func (s *Syncer) syncNode(ctx context.Context, a state.Attachment) {
	s.SyncFilters(a)
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()
	if s.syncPort(ctx, a) != nil {
		s.Reconciler.Schedule(checkPort, a.Key(), 0)
	}
}

// SyncFilters is the first step of Sync. It includes the attachment's siblings, whose rules name its addresses.
func (s *Syncer) SyncFilters(a state.Attachment) {
	for _, nic := range append([]state.Attachment{a}, s.Ports.Records.Siblings(a)...) {
		if s.Filters.Apply(nic.Key()) != nil || s.Filters.Failure(nic.Key()) != nil {
			s.Reconciler.Schedule(checkFilters, nic.Key(), 0)
		}
	}
}
