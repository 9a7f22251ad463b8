// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"time"
)

// RefreshLifetime calls KeeperConfig.SetLifetime for the lease of a key, if one is in use and has not expired. No renewal runs
// meanwhile, so the call can't undo that for a newer lease.
func (k *Keeper) RefreshLifetime(ctx context.Context, key string) error {
	if r, _ := k.records.Get(key); r.State != bound || !k.setsLifetime(r) {
		return nil
	}
	lock, err := k.lockKey(ctx, key, priorityJob)
	if err != nil {
		return err
	}
	defer lock.unlock()
	r, _ := k.records.Get(key)
	r = k.updateHardwareAddr(lock, r)
	lease, ok := r.currentLease(k.Now())
	if !ok {
		return nil
	}
	if !r.hasLifetime { // An older Keeper has written the record.
		k.saveRecord(lock.entry, r)
	}
	return k.cfg.SetLifetime(key, lease, k.Now())
}

// setsLifetime reports whether the caller limits the address of a record to the time of its lease.
func (k *Keeper) setsLifetime(r leaseRecord) bool { return k.cfg.SetLifetime != nil && !r.Client.Guest }

// extendLifetime calls SetLifetime for a record's new lease. It comes before the record is written, so that neither a slow disk nor
// a crash leaves an address that ends before its recorded lease.
func (k *Keeper) extendLifetime(lock *keyLock, r leaseRecord) {
	if !k.setsLifetime(r) {
		return
	}
	_ = contain(lock.ctx, lock.key, func() {
		if err := k.cfg.SetLifetime(lock.key, *r.Lease, k.Now()); err != nil {
			k.cfg.Log.Warn("can't extend the lifetime of a leased address", "key", lock.key, "ifname", r.Client.IfName, "err", err)
		}
	})
}

// recordOnDisk is a leaseRecord as it is stored.
//
// Daemons of version 0.10 don't extend lifetimes, so after a rollback an address would go although its lease is renewed. The record
// of an address with a lifetime therefore looks to them as if OnChange were still due. They call it at their start, and make the
// address permanent.
type recordOnDisk struct {
	plainRecord
	// NotifiedAcquired is the true value of Notified.Acquired in such a record, and nil in others.
	NotifiedAcquired *time.Time `json:"told_acquired,omitempty"`
}

// plainRecord is a leaseRecord without its JSON methods.
type plainRecord leaseRecord

func (r leaseRecord) onDisk() recordOnDisk {
	stored := recordOnDisk{plainRecord: plainRecord(r)}
	if !r.hasLifetime || r.Notified == nil || r.Notified.Acquired.IsZero() {
		return stored
	}
	earlier := *r.Notified
	// For IPv4 this looks like a renewal, which causes no Event. They apply an IPv6 lease again only if it may have been removed.
	earlier.Acquired = earlier.Acquired.Add(-time.Millisecond)
	if r.Client.IPv6 {
		earlier.Acquired = time.Time{}
	}
	stored.Notified, stored.NotifiedAcquired = &earlier, &r.Notified.Acquired
	return stored
}

// record undoes leaseRecord.onDisk.
func (stored recordOnDisk) record() leaseRecord {
	r := leaseRecord(stored.plainRecord)
	if stored.NotifiedAcquired != nil && r.Notified != nil {
		notified := *r.Notified
		notified.Acquired = *stored.NotifiedAcquired
		r.Notified, r.hasLifetime = &notified, true
	}
	return r
}
