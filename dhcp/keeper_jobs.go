// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// withConn runs one exchange on the client's interface, which it opens and closes. For a guest it uses the link that
// KeeperConfig.Speak provides. If leased is valid, its DHCP client port is bound meanwhile.
func (k *Keeper) withConn(lock *keyLock, r leaseRecord, leased netip.Addr, exchange func(conn) (Lease, error)) (Lease, error) {
	if r.Client.Guest {
		return k.exchangeForGuest(lock, exchange)
	}
	p, err := k.opener.open(r.Client, leased)
	if err != nil {
		return Lease{}, err
	}
	// Close in the background, because that takes the kernel longer than an exchange of messages.
	lock.closing.Add(1)
	defer k.running.Go(func() {
		defer lock.closing.Done()
		if err := p.Close(); err != nil {
			k.cfg.Log.Warn("can't close the socket of a DHCP client", "key", lock.key, "err", err)
		}
	})
	return exchange(p)
}

// exchangeOptions returns the options that all of the Keeper's exchanges have: its clock and its metrics.
func (k *Keeper) exchangeOptions() keeperOptions {
	return keeperOptions{now: k.Now, metrics: k.metrics}
}

// exchangeContext returns the context for an exchange. After a failed exchange, the node's limit on sent frames counts
// the next one as a retransmission. Otherwise all clients of a dead server would retry at once.
func (lock *keyLock) exchangeContext() context.Context {
	if lock.entry.retry.failures == 0 {
		return lock.ctx
	}
	return framebudget.Repeated(lock.ctx)
}

// renew tries once to extend a lease, in RENEWING or REBINDING, and records the result.
func (k *Keeper) renew(lock *keyLock, r leaseRecord, rebinding bool) error {
	started := k.Now()
	start, end, timeout := r.Lease.Renew, r.Lease.Rebind, renewTimeout
	if rebinding {
		start, end = r.Lease.Rebind, r.Lease.Expires
	}
	if !end.IsZero() {
		again := nextRequestTime(retryState{lastExchange: started, jitter: 0.5}, r.Lease.Acquired, start, end)
		timeout = min(timeout, again.Sub(started))
	}
	ctx := framebudget.Urgent(lock.exchangeContext())
	if !r.Lease.Expires.IsZero() { // the wait for the node's frame rate limit must not outlast the lease
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Lease.Expires.Sub(started))
		defer cancel()
	}
	lease, err := k.withConn(lock, r, r.Lease.Addr.Addr(), func(p conn) (Lease, error) {
		if !r.Lease.Server.IsValid() {
			p = &lateAnswerConn{conn: p, exchange: lock.ctx}
		}
		if k.outlastsExpiry(r) {
			return k.renewInUse(ctx, p, r.Client.config(), *r.Lease, rebinding)
		}
		if r.Client.Guest {
			return renewByBroadcast(ctx, p, r.Client.config(), k.exchangeOptions(), *r.Lease, rebinding)
		}
		return renewLease(ctx, p, r.Client.config(), k.exchangeOptions(), *r.Lease, rebinding, timeout)
	})
	result := resultOfRenewal(err)
	if err == nil || lock.ctx.Err() == nil {
		k.metrics.countRenewal(result)
		k.noteRenewal(lock.entry, r, started, result)
	}
	if ctx.Err() == nil { // an attempt that the lease's expiry has cut short shows nothing
		var unsent unsentRenewal
		if result == renewalUnsent {
			unsent = unsentRenewal{err: err, acquired: r.Lease.Acquired}
		}
		k.setUnsent(lock.entry, unsent)
	}
	switch {
	case err == nil:
		k.noteRenewed(lock.entry, *r.Lease, lease, rebinding)
		k.markBound(lock, r, lease)
	case lock.ctx.Err() != nil:
	case result == renewalRefused:
		if errors.Is(err, ErrRefused) {
			r.LossCause = err.Error()
		}
		k.noteRejection(lock.entry, err)
		k.markRejected(lock, r, started)
	default:
		lock.entry.recordFailure(started)
		lock.entry.retry.renewSoon = result == renewalUnsent && !errors.Is(err, errGone)
	}
	return err
}

// renewalResult says how an attempt to renew a lease has ended. Its values are labels of a metric.
type renewalResult string

const (
	renewalProlonged  renewalResult = "prolonged"
	renewalRefused    renewalResult = "refused"
	renewalUnanswered renewalResult = "unanswered"
	renewalUnsent     renewalResult = "failed" // on this host, before any server could answer
)

func resultOfRenewal(err error) renewalResult {
	_, rejected := errors.AsType[*rejectionError](err)
	switch {
	case err == nil:
		return renewalProlonged
	case rejected:
		return renewalRefused
	case errors.Is(err, rawlink.ErrNoAnswer):
		return renewalUnanswered
	}
	return renewalUnsent
}

// markRejected ends the use of a lease that a server has rejected in the exchange that began at started. It forgets the
// address, because it is useless to request it again.
func (k *Keeper) markRejected(lock *keyLock, r leaseRecord, started time.Time) {
	lock.entry.resetFailures()
	lock.entry.recordFailure(started)
	r.State, r.Lease = lost, nil
	k.saveRecord(lock.entry, r)
}

// markBound records a lease that a server has granted.
func (k *Keeper) markBound(lock *keyLock, r leaseRecord, lease Lease) {
	lock.entry.resetFailures()
	k.logIgnoredOptions(lock.key, r.Notified, lease)
	r.State, r.Lease = bound, &lease
	r.LossCause = ""
	k.saveRecord(lock.entry, r)
}

// markExpired ends the use of a lease that has expired.
func (k *Keeper) markExpired(lock *keyLock, r leaseRecord) {
	if !k.netnsExists(r) && k.wasInterfaceReportedGone(lock.entry, r) {
		k.deleteRecord(lock.key)
		return
	}
	lock.entry.resetFailures() // the first try for a new lease must not be delayed
	r.State = lost
	k.saveRecord(lock.entry, r)
	k.cfg.Log.Warn("DHCP lease has expired", "key", lock.key, "ifname", r.Client.IfName, "addr", r.Lease.Addr, "server", r.Lease.Server)
}

// netnsExists reports whether the network namespace of a client exists. In doubt it returns true.
func (k *Keeper) netnsExists(r leaseRecord) bool {
	netnsID, err := k.opener.netnsID(r.Client.Netns, nil)
	if err == nil {
		return netnsID == r.Client.NetnsID
	}
	// No network namespace outlives a reboot of the node.
	boot, bootErr := k.opener.netnsID("", nil)
	return !errors.Is(err, errGone) && (bootErr != nil || strings.HasPrefix(r.Client.NetnsID, boot))
}

// rediscover tries to get a new lease for a client that has lost its lease.
func (k *Keeper) rediscover(lock *keyLock, r leaseRecord) error {
	started := k.Now()
	ctx, cancel := context.WithTimeout(lock.exchangeContext(), rediscoverTimeout)
	defer cancel()
	cfg, opts := k.requestingPreviousAddr(r.Client.config(), r.unexpiredLease(started), r.Lease)
	opts.stopOnNAK = true
	// A client that needs an address gets one, even if the offer can't be written to disk.
	cfg.Selected = func(offer Lease) error {
		r.Lease = &offer
		k.saveRecord(lock.entry, r)
		return nil
	}
	opts.onDenied = func() {
		r.Lease = nil
		k.saveRecord(lock.entry, r)
	}
	lease, err := k.withConn(lock, r, netip.Addr{}, func(p conn) (Lease, error) { return acquireOn(ctx, p, r.Client.IfName, cfg, opts) })
	switch {
	case err == nil:
		k.markBound(lock, r, lease)
		return nil
	case lock.ctx.Err() != nil:
		return err
	case errors.Is(err, errGone) && k.wasInterfaceReportedGone(lock.entry, r):
		if r.unexpiredLease(k.Now()) == nil {
			k.deleteRecord(lock.key)
			return nil
		}
		r.State, r.Notified = held, nil // the caller has to release it, or it is forgotten when it expires
		k.saveRecord(lock.entry, r)
		return nil
	}
	silence, unanswered := errors.AsType[*SilenceError](err)
	if unanswered && silence.Conflict != "" {
		started = k.Now().Add(declineWait) // this attempt may have ended before the wait after its DECLINE was over
	}
	_, nak := errors.AsType[*rejectionError](err)
	_, other := errors.AsType[*OtherAddressError](err)
	if nak || other || unanswered && silence.SendErr == nil {
		k.setUnsent(lock.entry, unsentRenewal{}) // whatever kept the renewal from being sent has ended
	}
	if rejected := nak || other; rejected != lock.entry.retry.rejected {
		lock.entry.retry.rejected, lock.entry.retry.failures = rejected, 0
	}
	lock.entry.recordFailure(started)
	return err
}

// logIgnoredOptions logs a lease's unusable options, unless the old lease had the same ones. old may be nil.
func (k *Keeper) logIgnoredOptions(key string, old *Lease, now Lease) {
	if len(now.Ignored) == 0 || old != nil && slices.Equal(old.Ignored, now.Ignored) {
		return
	}
	k.cfg.Log.Warn("DHCP server sends unusable values", "key", key, "server", now.Server, "ignored", now.Ignored)
}
