// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"fmt"
	"time"
)

// These methods are for a caller that knows more about a server than the exchanges of one client show.

// Retry makes Run repeat a key's failed attempt to renew or get a lease without further delay. It returns at once.
func (k *Keeper) Retry(key string) {
	k.reschedule(key, func(e *keyState) { e.isRetryRequested = true })
}

// Rebind tries once to extend the IPv4 lease of a key by broadcast, without waiting for T2. A failure changes nothing.
func (k *Keeper) Rebind(ctx context.Context, key string) error {
	const answerTime = 1500 * time.Millisecond
	lock, err := k.lockKey(ctx, key, priorityJob)
	if err != nil {
		return err
	}
	defer lock.unlock()
	r, _ := k.records.Get(key)
	old := r.boundLease()
	if old == nil || r.Client.IPv6 || old.expired(k.Now().Add(answerTime)) {
		return fmt.Errorf("key %q has no IPv4 lease to extend", key)
	}
	cfg := r.Client.config()
	cfg.RequiredAddr = old.Addr.Addr()
	lease, err := k.withConn(lock, r, cfg.RequiredAddr, func(c conn) (Lease, error) {
		if r.Client.Guest {
			return renewByBroadcast(lock.ctx, c, cfg, k.exchangeOptions(), *old, false)
		}
		return renewLease(lock.ctx, c, cfg, k.exchangeOptions(), *old, true, answerTime)
	})
	if err != nil {
		return err
	}
	k.metrics.countRenewal(renewalProlonged)
	k.noteRenewed(lock.entry, *old, lease, true)
	k.markBound(lock, r, lease)
	return nil
}
