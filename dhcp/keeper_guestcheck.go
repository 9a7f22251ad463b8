// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// Refusal is the answer of a server that won't give a client the address that it has.
type Refusal struct {
	Server netip.Addr `json:"server,omitzero"`
	// Offered is the address that the server offers instead, or the zero Addr.
	Offered netip.Addr `json:"offered,omitzero"`
}

// IsRefused reports whether the lease has a Refusal.
func (l Lease) IsRefused() bool { return l.Refusal.Server.IsValid() }

// Verdict is what KeeperConfig.CheckGuest decides about a lease that was not renewed. The zero value keeps it as it is.
type Verdict struct {
	// LossCause, if set, ends the use of the address, and says why.
	LossCause string
	// Refusal, if set, is stored in the lease together with Expires. OnChange reports a new Refusal.
	Refusal Refusal
	Expires time.Time
	// NextCheck, if set, replaces the Keeper's own time for the next check. There is one at the expiry in any case.
	NextCheck time.Time
}

// checkGuestLease lets KeeperConfig.CheckGuest renew a lease or decide about it, and records the result.
func (k *Keeper) checkGuestLease(lock *keyLock, r leaseRecord) (err error) {
	started := k.Now()
	old := *r.Lease
	rebinding := !started.Before(old.Rebind)
	ctx, cancel := context.WithTimeout(framebudget.Urgent(lock.exchangeContext()), callbackTimeout)
	defer cancel()
	var renewed Lease
	var unsent unsentRenewal
	verdict := k.cfg.CheckGuest(ctx, lock.key, old, func(ctx context.Context) error {
		renewed, err = k.exchangeForGuest(lock, func(c conn) (Lease, error) { return k.renewInUse(ctx, c, r.Client.config(), old, rebinding) })
		if ctx.Err() != nil {
			return err
		}
		result := resultOfRenewal(err)
		if result == renewalUnsent {
			unsent = unsentRenewal{err: err, acquired: old.Acquired}
		}
		k.metrics.countRenewal(result)
		k.noteRenewal(lock.entry, r, started, result)
		k.setUnsent(lock.entry, unsent)
		return err
	})
	switch {
	case renewed.Addr.IsValid():
		k.noteRenewed(lock.entry, old, renewed, rebinding)
		k.markBound(lock, r, renewed)
		return err
	case lock.ctx.Err() != nil:
		return err
	case verdict.LossCause != "":
		r.LossCause = verdict.LossCause
		k.markExpired(lock, r)
		return err
	case verdict.Refusal.Server.IsValid() && verdict.Refusal != old.Refusal:
		old.Refusal = verdict.Refusal
		old.Expires = verdict.Expires
		r.Lease = &old
		k.saveRecord(lock.entry, r)
	case err == nil:
		k.noteRenewal(lock.entry, r, started, renewalUnanswered)
	}
	lock.entry.recordFailure(started)
	lock.entry.retry.renewSoon = unsent.err != nil && !errors.Is(err, errGone)
	lock.entry.retry.nextCheck = verdict.NextCheck
	return err
}

// guestCheckTime returns when to call KeeperConfig.CheckGuest. usual is the time of the job that this replaces.
func (l Lease) guestCheckTime(p retryState, usual time.Time) time.Time {
	at := usual
	if !p.nextCheck.IsZero() {
		at = p.lastExchange.Add(max(p.nextCheck.Sub(p.lastExchange), time.Second))
	}
	if p.lastExchange.Before(l.Expires) && at.After(l.Expires) {
		return l.Expires
	}
	return at
}

// ReplaceRefused gives up a lease that has a Refusal, and tries once to get another. If that fails, OnLost reports the loss.
// It does nothing to any other lease.
func (k *Keeper) ReplaceRefused(ctx context.Context, key string) error {
	if lease, _ := k.Lease(key); !lease.IsRefused() {
		return nil // A renewal that is under way must not be interrupted.
	}
	lock, err := k.lockKey(ctx, key, priorityAcquire)
	if err != nil {
		return err
	}
	defer lock.unlock()
	r, _ := k.records.Get(key)
	if r.boundLease() == nil || !r.Lease.IsRefused() {
		return nil
	}
	r.State = lost
	r.LossCause = "the DHCP server refuses the address, and the guest has left it"
	lock.entry.resetFailures()
	k.saveRecord(lock.entry, r)
	return k.rediscover(lock, r)
}
