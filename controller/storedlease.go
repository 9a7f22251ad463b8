// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"reflect"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
)

// zonesStartWait is how long a starting controller waits to learn which zones publish their stored leases. Until it
// knows, it stores the leases of all zones.
const zonesStartWait = 5 * time.Second

// leaseReadWait is how long a new port waits for its VM's published lease while the API fails. It leaves the node time
// to install the port, and to wait for the DHCP server, within the same ADD.
const leaseReadWait = 8 * time.Second

// storedLeaseSource is the Source of the Kubernetes API.
type storedLeaseSource interface {
	StoredLeases() storedlease.API
}

// publishing connects the loop with the records in which zones publish the stored leases of their VMs.
type publishing struct {
	store *storedlease.Store // nil if this controller neither writes nor reads records
	// last has the records that were passed to the store, as long as they are derived.
	last map[rowgroup.Key]*storedlease.Record
	// listed is closed once zonesAtStart has the first list of the zones that publish.
	listed       chan struct{}
	zonesAtStart map[string]bool
	derived      chan struct{} // closed once the leases of all the zone's VMs were passed to the store
	setDerived   func()
}

func newPublishing(cfg Config) publishing {
	derived := make(chan struct{})
	p := publishing{
		last:         map[rowgroup.Key]*storedlease.Record{},
		listed:       make(chan struct{}),
		zonesAtStart: map[string]bool{},
		derived:      derived,
		setDerived:   sync.OnceFunc(func() { close(derived) }),
	}
	source := sourceFeature[storedLeaseSource](cfg)
	if source != nil && source.StoredLeases() != nil && cfg.Zone != "" && cfg.AnnotatePod != nil {
		p.store = storedlease.NewStore(source.StoredLeases(), cfg.Log)
	}
	return p
}

// runLeaseStore does the work of the store, if there is one, until ctx ends. It runs beside the loop.
func (l *loop) runLeaseStore(ctx context.Context) error {
	store := l.publishing.store
	if store == nil {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return store.RunWriter(ctx) })
	g.Go(func() error { return store.RunSweeper(ctx) })
	g.Go(func() error { return l.watchPublishingZones(ctx) })
	g.Go(func() error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.publishing.derived:
			return store.RunAnnouncer(ctx, l.zone.name, l.source.Node)
		}
	})
	return g.Wait()
}

// watchPublishingZones tells the loop which zones publish their leases, until ctx ends. It runs beside the loop.
func (l *loop) watchPublishingZones(ctx context.Context) error {
	listed := false
	changed := func(zone string, publishes bool) {
		if !listed {
			l.publishing.zonesAtStart[zone] = publishes
			return
		}
		l.pending.call(func(Database) { l.setZonePublishes(zone, publishes) })
	}
	return l.publishing.store.WatchZones(ctx, changed, func() {
		listed = true
		close(l.publishing.listed)
		l.pending.call(func(Database) { l.takeZonesAtStart() }) // in case the loop has stopped waiting
	})
}

// awaitPublishingZones gives the store a moment to list the zones. It must precede the reading of pods, because the pods
// of these zones take less memory.
func (l *loop) awaitPublishingZones(ctx context.Context) {
	if l.publishing.store == nil {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(zonesStartWait):
	case <-l.publishing.listed:
		l.takeZonesAtStart()
	}
}

// takeZonesAtStart applies the first list of zones, unless that was already done.
func (l *loop) takeZonesAtStart() {
	for zone, publishes := range l.publishing.zonesAtStart {
		l.setZonePublishes(zone, publishes)
	}
	clear(l.publishing.zonesAtStart)
}

func (l *loop) setZonePublishes(zone string, publishes bool) {
	for _, pod := range l.state.SetZonePublishes(zone, publishes) {
		l.reread(pod)
	}
}

// publishLease passes a group's record to the store if it has changed. r is nil if the group has nothing to publish.
func (l *loop) publishLease(k rowgroup.Key, r *storedlease.Record) {
	if r == nil {
		delete(l.publishing.last, k)
		return
	}
	if !reflect.DeepEqual(l.publishing.last[k], r) {
		l.publishing.last[k] = r
		l.publishing.store.Publish(*r)
	}
}

// readLease starts the read for which a new port waits, unless read is nil. The port is created afterwards, even if the
// read has failed.
func (l *loop) readLease(port rowgroup.Key, read *derived.LeaseRead) {
	if read == nil {
		return
	}
	l.state.BeginLeaseRead(port, read)
	deadline := time.Now().Add(leaseReadWait)
	l.learning.tasks.add(port.String(), func(ctx context.Context) {
		// A read that has spent its time waiting behind other tasks still gets a chance.
		ctx, cancel := context.WithTimeout(ctx, max(time.Until(deadline), formerTimeout))
		defer cancel()
		r, err := l.publishing.store.Read(ctx, read.NIC)
		if err != nil {
			l.log.Warn("can't read a VM's stored lease, so this start needs the DHCP server", "pod", port.PodName(), "nad", port.NADKey(), "err", err)
		}
		l.pending.call(func(Database) { l.state.EndLeaseRead(port, read, r) })
	})
}
