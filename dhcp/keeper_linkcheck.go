// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"container/heap"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// linkCheck is a CONFIRM or an early RENEW of an IPv6 lease, which is due because the link may have changed (RFC 8415,
// 18.2.12).
type linkCheck struct {
	// what is confirm or renew, or idle if no check is pending.
	what jobKind
	// at is when to send the first message or, after tries without an answer, when the last one was sent.
	at    time.Time
	tries int
}

const (
	// A CONFIRM is first sent within maxConfirmDelay, and then up to confirmTries times within about ten seconds (RFC
	// 8415, 7.6 and 18.2.3).
	maxConfirmDelay                        = time.Second
	confirmTries                           = 4
	firstConfirmRetry, longestConfirmRetry = time.Second, 4 * time.Second
	// A router advertisement reaches all clients of a link at once, so they spread their RENEWs over maxRefreshDelay.
	// firstRefreshRetry is also the least time from one exchange to the next (RFC 8415, 18.2.12).
	maxRefreshDelay                        = 10 * time.Second
	firstRefreshRetry, longestRefreshRetry = 30 * time.Second, 10 * time.Minute
)

// Confirm makes Run ask servers soon whether the IPv6 lease of a key is still valid on the client's link, for example
// after the interface was down. If a server says no, the lease is lost. If none answers, the client keeps it. Confirm
// returns at once, and does nothing for a key without such a lease.
func (k *Keeper) Confirm(key string) { k.requestLinkCheck(key, confirm) }

// Refresh reports that the link of an IPv6 client has other prefixes than before. Run then soon renews the client's
// lease, or looks for one if there is none. Refresh returns at once.
func (k *Keeper) Refresh(key string) { k.requestLinkCheck(key, renew) }

func (k *Keeper) requestLinkCheck(key string, what jobKind) {
	k.reschedule(key, func(e *keyState) {
		if e.requestedCheck.what != confirm {
			e.requestedCheck = linkCheck{what: what, at: k.Now()}
		}
	})
}

// reschedule records a request for a key, which may be locked, and plans the key's next job again.
func (k *Keeper) reschedule(key string, request func(*keyState)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e, ok := k.entries[key]
	if !ok {
		return
	}
	request(e)
	if e.holder != nil {
		return // unlock queues the key's next job
	}
	if e.position >= 0 {
		heap.Remove(e.queue, e.position)
	}
	k.enqueueNextJob(e)
	k.wakeRunLoop()
}

// scheduleLinkCheck schedules the DHCPv6 CONFIRM or early RENEW that Confirm or Refresh has requested, unless it is
// scheduled already.
func (p *retryState) scheduleLinkCheck(w linkCheck, r leaseRecord) {
	last := p.lastExchange
	if lease := r.boundLease(); lease != nil && lease.Acquired.After(last) {
		last = lease.Acquired
	}
	f := &p.linkCheck
	switch {
	case !r.Client.IPv6 || f.what == w.what && f.tries == 0:
	case w.what == confirm && r.boundLease() != nil && r.wasLeaseChangeReported(): // a lease that the caller doesn't know yet was just granted on this link
		*f = linkCheck{what: confirm, at: w.at.Add(rand.N(maxConfirmDelay))}
	case w.what == renew && f.what != confirm && (r.State == lost || r.boundLease() != nil && r.Lease.Acquired.Before(w.at)):
		if earliest := last.Add(firstRefreshRetry); w.at.Before(earliest) {
			w.at = earliest
		}
		*f = linkCheck{what: renew, at: w.at.Add(rand.N(maxRefreshDelay))}
	}
}

// earlierJob returns which job to do first, and when: the pending DHCPv6 CONFIRM or early RENEW, or the lease's regular
// job. The arguments are the lease's state, that regular job and its time.
func (f linkCheck) earlierJob(s recordState, what jobKind, at time.Time, jitter float64) (jobKind, time.Time) {
	first, longest := firstRefreshRetry, longestRefreshRetry
	if f.what == confirm {
		first, longest = firstConfirmRetry, longestConfirmRetry
	}
	soon := retryTime(f.at, f.tries, first, longest, jitter)
	switch {
	case f.what == idle || what != idle && !soon.Before(at):
	case s == lost:
		return rediscover, soon
	case s == bound && what != expire && (what != rebind || f.what == confirm):
		return f.what, soon
	}
	return what, at
}

// afterTimeout returns the pending CONFIRM or early RENEW as it is after a try that began at started and got no answer.
// It ends a CONFIRM that has used all its tries.
func (f linkCheck) afterTimeout(started time.Time) linkCheck {
	f.at = started
	f.tries++
	if f.what == idle || f.what == confirm && f.tries >= confirmTries {
		return linkCheck{}
	}
	return f
}

// confirmOnLink sends one CONFIRM, which asks whether a leased IPv6 address is still valid on the client's link.
func (k *Keeper) confirmOnLink(lock *keyLock, r leaseRecord) error {
	started := k.Now()
	addr := r.Lease.Addr.Addr()
	_, err := k.withConn(lock, r, addr, func(p conn) (Lease, error) {
		return k.exchangeOptions().newExchange(p, r.Client.config()).multicast6(lock.ctx, query6{kind: dhcpv6.MessageTypeConfirm, addr: addr}, 1)
	})
	_, rejected := errors.AsType[*rejectionError](err)
	f := &lock.entry.retry.linkCheck
	switch {
	case err == nil:
		*f = linkCheck{}
	case rejected:
		k.markRejected(lock, r, started)
	case lock.ctx.Err() == nil:
		*f = f.afterTimeout(started)
	}
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return nil // the client keeps its lease (RFC 8415, 18.2.3)
	}
	return err
}
