// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"time"
)

// HasUnreportedChange reports whether the result of Lease has changed, and OnChange or OnLost has yet to succeed for that.
func (k *Keeper) HasUnreportedChange(key string) bool {
	r, ok := k.records.Get(key)
	return ok && (k.hasExpired(k.Now(), r) || !r.wasLeaseChangeReported())
}

// hasExpired reports whether a record's lease is still in use although it must end now.
func (k *Keeper) hasExpired(now time.Time, r leaseRecord) bool {
	return r.State == bound && r.Lease.expired(now) && !k.outlastsExpiry(r)
}

// notifyLeaseChange reports a changed or lost lease to the caller, and records whether the callback has succeeded.
func (k *Keeper) notifyLeaseChange(lock *keyLock, r leaseRecord) error {
	ctx, cancel := context.WithTimeout(lock.ctx, callbackTimeout)
	defer cancel()
	err := k.runCallbacks(ctx, lock, &r)
	p := &lock.entry.retry
	if err == nil {
		r.Notified, r.Attempted = r.boundLease(), nil
		k.saveRecord(lock.entry, r)
		p.lastCallback, p.callbackFailures = time.Time{}, 0
		return nil
	}
	if lock.ctx.Err() == nil {
		lock.entry.recordCallbackFailure(k.Now())
	}
	return err
}

// runCallbacks calls OnLost and OnChange as needed. Before each call it stores which leases the caller may be using if
// that call fails halfway.
func (k *Keeper) runCallbacks(ctx context.Context, lock *keyLock, r *leaseRecord) error {
	var old Lease
	if r.Notified != nil {
		old = *r.Notified
	}
	// Once OnLost is called, old may be fully, partly or not at all in use. A zero Acquired records that.
	markUncertain := func() {
		if !old.Acquired.IsZero() {
			unsure := old
			unsure.Acquired = time.Time{}
			r.Notified = &unsure
			k.saveRecord(lock.entry, *r)
		}
	}
	if gone := r.obsoleteAttemptedLease(); gone != nil && k.cfg.OnLost != nil {
		markUncertain()
		if err := k.cfg.OnLost(ctx, lock.key, *gone); err != nil {
			return err
		}
		old.Acquired, r.Attempted = time.Time{}, nil
		k.saveRecord(lock.entry, *r)
	}
	switch usable := r.boundLease(); {
	case usable != nil && k.cfg.OnChange != nil:
		if usable.Addr != old.Addr {
			r.Attempted = usable
			k.saveRecord(lock.entry, *r)
		}
		return k.cfg.OnChange(ctx, lock.key, old, *usable)
	case usable == nil && r.Notified != nil && k.cfg.OnLost != nil:
		markUncertain()
		return k.cfg.OnLost(ctx, lock.key, old)
	}
	return nil
}

// reportInterfacesGoneAtStart calls OnGone for the leases whose network namespace is already gone when Run starts.
func (k *Keeper) reportInterfacesGoneAtStart(ctx context.Context) {
	for key, r := range k.records.All() {
		_ = contain(ctx, key, func() {
			if ctx.Err() == nil && !k.netnsExists(r) {
				k.reportInterfaceGone(ctx, key)
			}
		})
	}
}

// wasInterfaceReportedGone reports whether OnGone was called, or is being called, for the interface of a record.
func (k *Keeper) wasInterfaceReportedGone(e *keyState, r leaseRecord) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return e.goneNetnsID == r.Client.NetnsID
}

// reportInterfaceGone calls OnGone, once, for a lease whose interface is gone. Without OnGone it releases the lease.
func (k *Keeper) reportInterfaceGone(ctx context.Context, key string) {
	r, ok := k.records.Get(key)
	if !ok || r.State == releasing {
		return
	}
	lease := r.Client.leaseWithoutAddr()
	if r.Lease != nil {
		lease = *r.Lease
	}
	k.mu.Lock()
	e, first := k.entries[key]
	if first {
		first = e.goneNetnsID != r.Client.NetnsID
		e.goneNetnsID = r.Client.NetnsID
	}
	k.mu.Unlock()
	if !first {
		return
	}
	if k.cfg.OnGone != nil {
		ctx, cancel := context.WithTimeout(ctx, callbackTimeout)
		defer cancel()
		k.cfg.OnGone(ctx, key, lease)
		return
	}
	if err := k.Release(ctx, key); err != nil && ctx.Err() == nil {
		k.cfg.Log.Warn("can't release the lease of a removed interface", "key", key, "ifname", r.Client.IfName, "err", err)
	}
}
