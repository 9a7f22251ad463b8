// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// With KeeperConfig.CheckOverdue, neither one NAK nor the expiry takes the address from a client with Guest set.

// longestOverdueRetry is the longest time between two checks of an expired lease.
const longestOverdueRetry = time.Minute

// outlastsExpiry reports whether a record's lease stays in use until KeeperConfig.CheckOverdue or CheckGuest ends it.
func (k *Keeper) outlastsExpiry(r leaseRecord) bool {
	return (k.cfg.CheckOverdue != nil || k.cfg.CheckGuest != nil) && r.State == bound && r.Client.Guest
}

// overdueCheckTime returns when to check an expired lease that outlasts its expiry.
func (l Lease) overdueCheckTime(p retryState) time.Time {
	if p.lastExchange.Before(l.Expires) {
		return l.Expires
	}
	return retryTime(p.lastExchange, p.failures, shortestGuestRetry, longestOverdueRetry, p.jitter)
}

// renewInUse renews a guest's lease, or gets it back from a server that has forgotten it. Another server's refusal counts as
// silence, unless the lease has expired and its offer shows that the network has a new subnet.
func (k *Keeper) renewInUse(ctx context.Context, c conn, cfg Config, old Lease, rebinding bool) (Lease, error) {
	lease, err := renewByBroadcast(ctx, c, cfg, k.exchangeOptions(), old, rebinding)
	if err != nil {
		lease, err = regainInUse(ctx, c, cfg, k.exchangeOptions(), old, err)
	}
	rejection, ok := errors.AsType[*rejectionError](err)
	if !ok {
		return lease, err
	}
	isRenumbered := rejection.offered.IsValid() && !old.Addr.IsSingleIP() && !old.Addr.Contains(rejection.offered)
	if isRefusalOf(old, err) || isRenumbered && old.expired(k.Now()) {
		return Lease{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return Lease{}, fmt.Errorf("%w from the lease's server %s (%v)", rawlink.ErrNoAnswer, old.Server, err)
}

// checkOverdue lets KeeperConfig.CheckOverdue decide about an expired lease, and records the result.
func (k *Keeper) checkOverdue(lock *keyLock, r leaseRecord) {
	if lock.entry.retry.lastExchange.Before(r.Lease.Expires) {
		lock.entry.resetFailures()
	}
	ctx, cancel := context.WithTimeout(framebudget.Urgent(lock.exchangeContext()), callbackTimeout)
	defer cancel()
	var renewed Lease
	cause := k.cfg.CheckOverdue(ctx, lock.key, *r.Lease, func(ctx context.Context) (err error) {
		renewed, err = k.exchangeForGuest(lock, func(c conn) (Lease, error) { return k.renewInUse(ctx, c, r.Client.config(), *r.Lease, true) })
		if ctx.Err() == nil {
			k.metrics.countRenewal(resultOfRenewal(err))
		}
		return err
	})
	switch {
	case renewed.Addr.IsValid():
		k.markBound(lock, r, renewed)
	case lock.ctx.Err() != nil:
	case cause != "":
		r.LossCause = cause
		k.markExpired(lock, r)
	default:
		lock.entry.recordFailure(k.Now())
	}
}

// LossCause tells people why a client with Guest set has lost its lease. It is "" if that is not known.
func (k *Keeper) LossCause(key string) string {
	r, _ := k.records.Get(key)
	return r.LossCause
}
