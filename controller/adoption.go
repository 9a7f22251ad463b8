// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// adoptionsStartWait is how long a starting controller waits for the records of adopted addresses. Without them, it
	// withholds new addresses of open ranges. It can't wait longer, because all networks would then depend on the store.
	adoptionsStartWait = 2 * time.Second
	// adoptionsListTimeout is how long the store may take to list the records before that is reported as a problem.
	adoptionsListTimeout = 10 * time.Second
)

// adopting connects the loop with the AdoptionStore.
type adopting struct {
	needed, listed       chan struct{} // closed once the store has to be watched, and once it has been read
	setNeeded, setListed func()
}

func newAdopting() adopting {
	needed, listed := make(chan struct{}), make(chan struct{})
	return adopting{
		needed:    needed,
		listed:    listed,
		setNeeded: sync.OnceFunc(func() { close(needed) }),
		setListed: sync.OnceFunc(func() { close(listed) }),
	}
}

// awaitAdoptions gives the store a moment to list the records, if they are needed.
func (l *loop) awaitAdoptions(ctx context.Context) {
	if !l.state.NeedsAdoptions() {
		return
	}
	l.adopting.setNeeded()
	select {
	case <-ctx.Done():
	case <-l.adopting.listed:
	case <-time.After(adoptionsStartWait):
	}
}

// watchAdoptions follows the store from the time that it is needed until ctx ends. It runs beside the loop.
func (l *loop) watchAdoptions(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.adopting.needed:
	}
	report := func(err error) { l.pending.call(func(Database) { l.state.SetAdoptionsError(err) }) }
	slow := time.AfterFunc(adoptionsListTimeout, func() {
		report(fmt.Errorf("the Leases were not listed within %v; the controller's log says why", adoptionsListTimeout))
	})
	defer slow.Stop()
	for failures := 0; ; failures++ {
		err := l.watchAdoptionsOnce(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		slow.Stop()
		wait := backoff.Delay(minRetry, maxRetry, failures)
		l.log.Warn("can't watch the records of adopted addresses; trying again", "retry", wait, "err", err)
		report(fmt.Errorf("watch Leases: %w", err))
		if err := backoff.Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// watchAdoptionsOnce passes the records to the loop, first all together and then change by change, until the watch fails.
func (l *loop) watchAdoptionsOnce(ctx context.Context) error {
	listing := map[string]*adopted.Record{}
	changed := func(name string, lease *coordinationv1.Lease) {
		r := l.recordIn(lease)
		if listing != nil {
			listing[name] = r
			return
		}
		l.pending.call(func(Database) { l.state.SetAdoption(name, r) })
	}
	return l.source.WatchAdoptions(ctx, changed, func() {
		all := listing
		listing = nil
		l.pending.call(func(Database) { l.state.SetAdoptions(all) })
		l.adopting.setListed()
	})
}

// recordIn returns the record in a Lease, or nil if the Lease is nil or invalid.
func (l *loop) recordIn(lease *coordinationv1.Lease) *adopted.Record {
	if lease == nil {
		return nil
	}
	var r adopted.Record
	err := l.panics.Try("read", "Lease "+lease.Name, func() (err error) {
		r, err = adopted.FromLease(lease)
		return err
	})
	if err != nil {
		l.log.Warn("ignoring an invalid record of an adopted address; delete it", "err", err)
		return nil
	}
	return &r
}

// maintainAdoptions starts the watch if it has become necessary, and makes the writes that the records need.
func (l *loop) maintainAdoptions() {
	if l.state.NeedsAdoptions() {
		l.adopting.setNeeded()
	}
	for _, w := range l.state.TakeAdoptionWrites() {
		// These share one worker, so that many VMs that stop don't delay the writes that guests wait for.
		l.writeAdoption("adoptions", w)
	}
}

// adopt takes the next step in the adoption of a port's addresses.
func (l *loop) adopt(k rowgroup.Key, step derived.AdoptionStep) {
	l.setEdit(k, adoptionEdit, l.adoptionEdit(k, step.Edit))
	if step.Write != nil {
		l.writeAdoption(k.String(), step.Write)
	}
}

// adoptionEdit returns the edit that answers a guest's claims and counts the answers, or nil if answer is nil.
func (l *loop) adoptionEdit(k rowgroup.Key, answer *derived.AdoptionEdit) *edit {
	if answer == nil {
		return nil
	}
	var granted, rejected int
	e := l.entryEdit(k, func(e *podnet.Entry) { granted, rejected = answer.Apply(e) })
	e.value = answer
	e.done = func(err error) {
		if err == nil {
			l.metrics.claims.WithLabelValues("granted").Add(float64(granted))
			l.metrics.claims.WithLabelValues("rejected").Add(float64(rejected))
		}
	}
	return e
}

// writeAdoption writes a record, beside the loop. about is as in tasks.add.
func (l *loop) writeAdoption(about string, w *derived.AdoptionWrite) {
	write := l.source.CreateAdoption
	switch w.Verb {
	case derived.UpdateRecord:
		write = l.source.UpdateAdoption
	case derived.DeleteRecord:
		write = l.source.DeleteAdoption
	}
	l.state.BeginAdoptionWrite(w)
	l.learning.tasks.add(about, func(ctx context.Context) {
		writing, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		r := w.Record
		log := l.log.With("verb", w.Verb, "network", r.Network, "address", r.Addr, "vm", r.Namespace+"/"+r.VM)
		err := write(writing, r.Lease())
		if err == nil {
			log.Info("record of an adopted address written")
		}
		l.pending.call(func(Database) {
			failed := l.state.EndAdoptionWrite(w, err)
			if failed {
				log.Warn("can't write the record of an adopted address; trying again", "err", err)
			}
		})
	})
}
