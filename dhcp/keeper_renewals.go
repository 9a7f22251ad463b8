// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// Renewals describes the attempts to renew a client's latest lease since the Keeper has started.
type Renewals struct {
	// Lease may have ended. It is the zero Lease if the client has none, and no attempt was made.
	Lease Lease
	// Unanswered counts the attempts that no server has answered, and Since is when the first of them began.
	Unanswered int
	Since      time.Time
	// UnansweredByAll counts those of them that any server could have answered, as in REBINDING.
	UnansweredByAll int
	// Last is when the latest unanswered attempt began.
	Last time.Time
	// WasRenewed says that Lease was extended in RENEWING, and WasRebound that this had failed, and it was extended in REBINDING.
	WasRenewed, WasRebound bool
	// RejectedBy is the server whose answer to a renewal has ended Lease, or the zero Addr.
	RejectedBy netip.Addr
}

// Renewals returns how the attempts to renew the lease of a key have fared.
func (k *Keeper) Renewals(key string) Renewals {
	r, _ := k.records.Get(key)
	k.mu.Lock()
	defer k.mu.Unlock()
	var renewals Renewals
	if e, ok := k.entries[key]; ok {
		renewals = e.renewals
	}
	switch r.State {
	case bound:
		return renewals.of(*r.Lease)
	case lost:
		return renewals
	}
	return Renewals{}
}

// of returns r if it is about a lease, and otherwise starts anew.
func (r Renewals) of(lease Lease) Renewals {
	if r.Lease.Addr != lease.Addr || !r.Lease.Acquired.Equal(lease.Acquired) {
		return Renewals{Lease: lease}
	}
	r.Lease = lease // It may have been refused since.
	return r
}

// noteRenewal records for Renewals how an attempt to renew a record's lease has ended.
func (k *Keeper) noteRenewal(e *keyState, r leaseRecord, started time.Time, result renewalResult) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e.renewals = e.renewals.of(*r.Lease)
	if result == renewalRefused {
		e.renewals = Renewals{Lease: *r.Lease}
	}
	if result != renewalUnanswered {
		return
	}
	if e.renewals.Unanswered == 0 {
		e.renewals.Since = started
	}
	e.renewals.Unanswered++
	e.renewals.Last = started
	if r.Client.Guest || !started.Before(r.Lease.Rebind) {
		e.renewals.UnansweredByAll++
	}
}

// noteRejection records for Renewals which server has ended a lease.
func (k *Keeper) noteRejection(e *keyState, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if rejection, ok := errors.AsType[*rejectionError](err); ok {
		e.renewals.RejectedBy = rejection.server
	}
}

// noteRenewed records for Renewals that a server has replaced one lease with another.
func (k *Keeper) noteRenewed(e *keyState, old, renewed Lease, rebinding bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := e.renewals.of(old)
	e.renewals = Renewals{Lease: renewed, WasRenewed: !rebinding, WasRebound: rebinding && (before.Unanswered > 0 || before.WasRebound)}
}

// unsentRenewal is an attempt to renew a lease that has failed on this host, before any server could answer.
type unsentRenewal struct {
	err error
	// acquired is the lease's Acquired. The failure doesn't apply to a later lease.
	acquired time.Time
}

// RenewalError returns why the last request to renew the lease of a key could not be sent, even if the lease has expired
// since. It returns nil if the request was sent, whether or not a server has answered.
func (k *Keeper) RenewalError(key string) error {
	r, _ := k.records.Get(key)
	k.mu.Lock()
	defer k.mu.Unlock()
	e, ok := k.entries[key]
	if !ok || r.Lease == nil || !r.Lease.Acquired.Equal(e.unsent.acquired) {
		return nil
	}
	return e.unsent.err
}

// setUnsent records for RenewalError how the last request for a lease has ended.
func (k *Keeper) setUnsent(e *keyState, unsent unsentRenewal) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e.unsent = unsent
}

// Retry and Rebind are for a caller that knows more about a server than the exchanges of one client show.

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
