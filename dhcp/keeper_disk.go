// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// The servers are asked outdatedTries times about a record that may be outdated, and have outdatedWait for each answer.
const outdatedTries, outdatedWait = 2, 2 * time.Second

// saveRecord replaces the stored record of a lease. If it can't be written to disk, it is kept in memory. The client
// has the lease either way, and continuing from the old record would only repeat exchanges that are done.
func (k *Keeper) saveRecord(e *keyState, r leaseRecord) {
	began, err := k.records.Keep(e.key, r)
	p := &e.retry
	if err == nil || began {
		p.unwrittenReported = false
	}
	p.unwrittenPending = err != nil && !p.unwrittenReported && r.boundLease() != nil && k.cfg.OnUnwritten != nil
}

// deleteRecord deletes the stored record of a lease. If its file can't be removed now, the store does that later.
func (k *Keeper) deleteRecord(key string) { _ = k.records.Delete(key) }

// reportUnwrittenLease calls OnUnwritten for a lease that is still only in memory, unless it has done so already.
func (k *Keeper) reportUnwrittenLease(lock *keyLock, r leaseRecord) {
	if !lock.entry.retry.unwrittenPending || lock.ctx.Err() != nil {
		return
	}
	lock.entry.retry.unwrittenPending = false
	lease, err := r.boundLease(), k.records.Failure(lock.key)
	if lease == nil || err == nil {
		return
	}
	lock.entry.retry.unwrittenReported = true
	ctx, cancel := context.WithTimeout(lock.ctx, callbackTimeout)
	defer cancel()
	k.cfg.OnUnwritten(ctx, lock.key, *lease, err)
}

// mayBeOutdated reports whether a lease in use had expired when its record was read. The previous Keeper may have renewed it while
// the disk was full.
func (k *Keeper) mayBeOutdated(r leaseRecord) bool {
	return r.State == bound && !r.Client.Guest && r.Lease.expired(k.started)
}

// checkOutdatedRecord ends such a lease unless a server extends it. The client has the address on its interface anyway.
func (k *Keeper) checkOutdatedRecord(lock *keyLock, r leaseRecord) {
	lease, err := k.withConn(lock, r, r.Lease.Addr.Addr(), func(c conn) (lease Lease, err error) {
		for range outdatedTries {
			lease, err = renewLease(framebudget.Urgent(lock.ctx), c, r.Client.config(), k.exchangeOptions(), *r.Lease, true, outdatedWait)
			if !errors.Is(err, rawlink.ErrNoAnswer) {
				break
			}
		}
		return lease, err
	})
	switch {
	case err == nil:
		k.metrics.countRenewal(renewalProlonged)
		k.markBound(lock, r, lease)
	case lock.ctx.Err() == nil:
		k.markExpired(lock, r)
	}
}
