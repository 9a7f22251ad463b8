// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
)

// jobKind is what the Keeper does next for a lease.
type jobKind int

const (
	idle          jobKind = iota // nothing to do until the next call for the key
	renew                        // RENEWING: ask the lease's server to extend it
	rebind                       // REBINDING: ask all servers
	expire                       // the address must no longer be used
	rediscover                   // INIT or INIT-REBOOT: get a new lease
	releaseLease                 // RELEASE
	drop                         // forget a lease that has ended
	notify                       // report a changed lease, or one that can't be written to disk
	confirm                      // CONFIRM: ask whether the address is still valid on the link
	checkGuest                   // call KeeperConfig.CheckGuest in place of renew, rebind and expire
	checkOutdated                // ask all servers before a lease expires whose record may lack a renewal
)

// retryState holds what the Keeper needs to schedule a key's next job. It is only in memory.
type retryState struct {
	// lastExchange is when the last exchange began. failures is how many exchanges in a row have failed.
	lastExchange time.Time
	failures     int
	// firstFailure is when the first of these exchanges began.
	firstFailure time.Time
	// rejected is true if the last of these exchanges failed because a server rejected the request, or the client declined the address.
	rejected bool
	// renewSoon is true if the last of them was a renewal that could not be sent, although the interface exists. It ends
	// with the failures, whereas keyState.unsent outlasts the lease to explain its loss.
	renewSoon bool
	// skipsDelay is true if Retry was called after the last of them began.
	skipsDelay bool
	// nextCheck is that of the last Verdict.
	nextCheck time.Time
	// lastCallback is when a callback last failed. callbackFailures is how many callbacks in a row have failed.
	lastCallback     time.Time
	callbackFailures int
	// jitter is a random number in [0, 1), drawn again after each exchange. It spreads out the next exchanges of leases
	// that had one at the same time.
	jitter float64
	// unwrittenPending is true if the lease in use is only in memory, and OnUnwritten has yet to be called.
	// unwrittenReported is true once it was called.
	unwrittenPending, unwrittenReported bool
	// linkCheck is the pending check of an IPv6 lease whose link may have changed.
	linkCheck linkCheck
}

const (
	// RFC 2131, 4.4.5: a client retransmits after half of the remaining time, but not before a minute has passed. That
	// minimum, minRetransmitWait, suits long leases. For short ones the minimum is the state's duration divided by
	// minRetransmitDivisor. So there are at least four tries in each state, and one or two lost frames don't cost the
	// lease.
	minRetransmitWait    = time.Minute
	minRetransmitDivisor = 8
	// fuzzDivisor limits how much later than T1 or T2 a state may begin (RFC 2131, 4.4.5: "some random fuzz"). The
	// limit is the state's duration, or the time from Acquired to T1 or T2 if that is shorter, divided by fuzzDivisor.
	fuzzDivisor = 32

	// A server that ignores a client sends no sign of its repair, so longestDiscoverRetry is how long that takes to be noticed.
	firstDiscoverRetry, longestDiscoverRetry = time.Second, 3 * time.Minute
	// A server that rejects requests is reachable and may grant a lease at any moment, so the client retries sooner.
	longestRetryAfterNAK = 10 * time.Second

	firstReleaseRetry, longestReleaseRetry   = time.Second, time.Minute
	firstCallbackRetry, longestCallbackRetry = time.Second, time.Minute
	// A renewal that wasn't sent has burdened no server, and is reported as a problem until the next attempt.
	firstUnsentRetry, longestUnsentRetry = time.Second, time.Minute
)

// nextJob is the function nextJob, with the changes that the Keeper's configuration asks for.
func (k *Keeper) nextJob(now time.Time, r leaseRecord, p retryState) (jobKind, time.Time) {
	what, at := nextJob(now, r, p, k.cfg.LongestRenewalWait)
	if what == notify && k.hasExpired(now, r) { // an overdue callback would report the expired lease as usable
		what, at = expire, r.Lease.Expires
	}
	if what == expire && k.mayBeOutdated(r) {
		what = checkOutdated
	}
	if k.outlastsExpiry(r) && slices.Contains([]jobKind{renew, rebind, expire}, what) {
		if what == expire {
			at = r.Lease.overdueCheckTime(p)
		}
		what = checkGuest
		at = r.Lease.guestCheckTime(p, at)
	}
	if p.skipsDelay && slices.Contains([]jobKind{renew, rebind, rediscover, checkGuest}, what) {
		at = duetime.Earliest(at, p.lastExchange.Add(firstDiscoverRetry))
	}
	return what, at
}

// nextJob returns what the Keeper does next for a lease, such as a renewal, and when. A time in the past means now, and
// idle has no time. The result depends only on the arguments. longestWait is KeeperConfig.LongestRenewalWait.
func nextJob(now time.Time, r leaseRecord, p retryState, longestWait time.Duration) (jobKind, time.Time) {
	what, at := r.nextLeaseJob(now, p)
	if what == renew || what == rebind {
		at = duetime.Earliest(at, r.earlyRetryTime(p, longestWait))
	}
	what, at = p.linkCheck.earlierJob(r.State, what, at, p.jitter)
	if r.wasLeaseChangeReported() && !p.unwrittenPending {
		return what, at
	}
	retryAt := retryTime(p.lastCallback, p.callbackFailures, firstCallbackRetry, longestCallbackRetry, p.jitter)
	if what == idle || !retryAt.After(at) {
		return notify, retryAt
	}
	return what, at
}

// earlyRetryTime returns when to repeat a failed renewal ahead of RFC 2131's schedule, or the zero Time if there is no reason to.
func (r leaseRecord) earlyRetryTime(p retryState, longestWait time.Duration) time.Time {
	if p.failures == 0 {
		return time.Time{}
	}
	var waits []time.Duration
	if p.renewSoon {
		waits = append(waits, backoff.Delay(firstUnsentRetry, longestUnsentRetry, p.failures-1))
	}
	if r.Client.Guest {
		waits = append(waits, r.Lease.guestRetryWait())
	}
	if longestWait > 0 {
		// With half of the time for which renewals have failed, the end of a short outage is noticed soon, and a long one
		// costs few frames.
		half := p.lastExchange.Sub(p.firstFailure) / 2
		waits = append(waits, min(max(half, minRetransmitWait), longestWait))
	}
	if len(waits) == 0 {
		return time.Time{}
	}
	return p.lastExchange.Add(jittered(slices.Min(waits), p.jitter))
}

func (r leaseRecord) nextLeaseJob(now time.Time, p retryState) (jobKind, time.Time) {
	s, lease := r.State, r.Lease
	switch {
	case s == lost && p.rejected:
		return rediscover, retryTime(p.lastExchange, p.failures, firstDiscoverRetry, longestRetryAfterNAK, p.jitter)
	case s == lost:
		return rediscover, retryTime(p.lastExchange, p.failures, firstDiscoverRetry, longestDiscoverRetry, p.jitter)
	case lease == nil:
		return drop, now
	case s == bound && r.Client.Guest:
		early := *lease
		early.Renew = lease.guestRenewalTime()
		return early.nextJob(now, p)
	case s == bound:
		return lease.nextJob(now, p)
	case lease.expired(now):
		return drop, lease.Expires
	case s == releasing:
		return releaseLease, retryTime(p.lastExchange, p.failures, firstReleaseRetry, longestReleaseRetry, p.jitter)
	case lease.Expires.IsZero():
		return idle, time.Time{}
	default: // held
		return drop, lease.Expires
	}
}

// nextJob follows RFC 2131, 4.4.5: BOUND, RENEWING from T1, REBINDING from T2, and expiry. An infinite lease stays
// BOUND.
func (l Lease) nextJob(now time.Time, p retryState) (jobKind, time.Time) {
	switch {
	case l.Expires.IsZero():
		return idle, time.Time{}
	case l.expired(now):
		return expire, l.Expires
	case !now.Before(l.Rebind):
		return rebind, nextRequestTime(p, l.Acquired, l.Rebind, l.Expires)
	default:
		return renew, nextRequestTime(p, l.Acquired, l.Renew, l.Rebind)
	}
}

func (l Lease) expired(now time.Time) bool {
	return !l.Expires.IsZero() && !now.Before(l.Expires)
}

// nextRequestTime returns when to send the next REQUEST in a state that lasts from start to end. It returns end if
// there is no further try in that state. acquired is when the client got the lease.
func nextRequestTime(p retryState, acquired, start, end time.Time) time.Time {
	span := end.Sub(start)
	if p.lastExchange.Before(start) {
		return start.Add(time.Duration(p.jitter * float64(min(span, start.Sub(acquired))) / fuzzDivisor))
	}
	left := max(end.Sub(p.lastExchange)/2, min(minRetransmitWait, span/minRetransmitDivisor))
	at := p.lastExchange.Add(jittered(left, p.jitter))
	if at.After(end) {
		return end
	}
	return at
}

// retryTime returns when to retry a job that last ran at last and has failed n times in a row. The delay starts at
// first and doubles with each failure, up to longest. A job that has not failed is due at once.
func retryTime(last time.Time, n int, first, longest time.Duration, jitter float64) time.Time {
	if n == 0 {
		return last
	}
	return last.Add(jittered(backoff.Delay(first, longest, n-1), jitter))
}

// jittered returns d, up to a tenth longer or shorter. jitter, from 0 to 1, says how much.
func jittered(d time.Duration, jitter float64) time.Duration {
	return time.Duration(float64(d) * (0.9 + 0.2*jitter))
}
