// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// proxyConn sends a client's frames from an interface other than the client's. It replaces their source with that
// interface's hardware address, so that no switch learns the client's address there.
type proxyConn struct{ *rawlink.Link }

func (p proxyConn) Send(frame []byte) error {
	copy(frame[6:12], p.HardwareAddr())
	return p.Link.Send(frame)
}

// withProxyConn calls do with a proxyConn on the Link that KeeperConfig.Speak provides.
func (c KeeperConfig) withProxyConn(ctx context.Context, key string, do func(conn) error) error {
	if c.Speak == nil {
		return errors.New("keep the lease of a guest: Speak must be set")
	}
	return c.Speak(ctx, key, func(l *Link) error { return do(proxyConn{l.raw()}) })
}

// exchangeForGuest runs one exchange for a guest, on the link that KeeperConfig.Speak provides.
func (k *Keeper) exchangeForGuest(lock *keyLock, exchange func(conn) (Lease, error)) (lease Lease, err error) {
	ctx, cancel := context.WithTimeout(lock.ctx, callbackTimeout)
	defer cancel()
	granted := false
	err = k.withGuestConn(ctx, lock.key, func(p conn) error {
		var err error
		lease, err = exchange(p)
		granted = err == nil
		return err
	})
	if granted && err != nil { // a failed cleanup is no reason to lose the lease
		k.cfg.Log.Warn("can't clean up after asking for a guest's lease", "key", lock.key, "err", err)
		err = nil
	}
	return lease, err
}

// OVN gives a guest its address for a fraction of the real lease's time. Once less than that fraction is left, the
// guest can't be given the address any more. So T2 is too late to turn to a failover partner, and even the server's T1
// may be too late to renew.

const (
	// The longest wait after a failed renewal is the lease time divided by guestRetryDivisor.
	guestRetryDivisor = 32
	// shortestGuestRetry is the lower limit for the result of that division.
	shortestGuestRetry = 4 * time.Second
)

// guestRetryWait returns the longest wait after a failed renewal of a guest's lease.
func (l Lease) guestRetryWait() time.Duration {
	return max(l.Expires.Sub(l.Acquired)/guestRetryDivisor, shortestGuestRetry)
}

// guestRenewalTime returns T1 of a guest's lease: the server's T1, or half of the lease time if that is earlier.
func (l Lease) guestRenewalTime() time.Time {
	if half := l.Acquired.Add(l.Expires.Sub(l.Acquired) / 2); half.Before(l.Renew) {
		return half
	}
	return l.Renew
}

// renewByBroadcast extends a lease as renewLease does, but gets a broadcast answer. A server sends its answer to a
// message with ciaddr to that address, which is the guest and not the node. So renewByBroadcast sends the REQUEST of a
// client in INIT-REBOOT (RFC 2131, 4.3.2). All servers receive it, and in REBINDING the first answer counts. Before
// that, another server can only extend the lease, and only if the lease's server is silent.
func renewByBroadcast(ctx context.Context, c conn, cfg Config, opts keeperOptions, lease Lease, rebinding bool) (Lease, error) {
	partner := &longestLeaseConn{conn: c}
	x := opts.newExchange(partner, cfg)
	now := x.keeper.now()
	// A failover partner concludes from secs that the client's own server doesn't answer.
	x.secs = uint16(min(max(now.Sub(lease.guestRenewalTime()), 0)/time.Second, math.MaxUint16))
	partner.query = query4{client: x.cfg, xid: x.xid, sent: now, isRequest: true, held: lease.Addr}
	q := query4{isRequest: true, addr: lease.Addr.Addr(), held: lease.Addr, mayChangeAddr: true}
	if !rebinding {
		q.server = lease.Server
	}
	renewed, err := x.broadcast(ctx, q, rebootTries)
	if errors.Is(err, rawlink.ErrNoAnswer) && partner.lease.expiresAfter(lease) {
		x.keeper.metrics.countRejection(nil)
		return partner.lease, nil
	}
	return renewed, x.explainSilence(err)
}

// longestLeaseConn is a conn that remembers the longest lease that any server, such as a failover partner, grants in
// answer to a query.
type longestLeaseConn struct {
	conn
	query query4
	lease Lease
}

func (p *longestLeaseConn) Receive(ctx context.Context) ([]byte, error) {
	frame, err := p.conn.Receive(ctx)
	if err != nil {
		return nil, err
	}
	if lease, err := p.query.parseReply(frame); err == nil && lease.expiresAfter(p.lease) {
		p.lease = lease
	}
	return frame, nil
}

// expiresAfter reports whether l ends later than other. The zero Lease ends before all others.
func (l Lease) expiresAfter(other Lease) bool {
	if !l.Addr.IsValid() || !other.Addr.IsValid() {
		return l.Addr.IsValid()
	}
	return !other.Expires.IsZero() && (l.Expires.IsZero() || l.Expires.After(other.Expires))
}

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

// GuestCheckTimeout bounds one call of KeeperConfig.CheckGuest. It allows for two unanswered requests on both ways to the server,
// and for two tests of whether the server answers others, each of which takes nine seconds with Kea.
const GuestCheckTimeout = 90 * time.Second

// checkGuestLease lets KeeperConfig.CheckGuest renew a lease or decide about it, and records the result.
func (k *Keeper) checkGuestLease(lock *keyLock, r leaseRecord) (err error) {
	started := k.Now()
	old := *r.Lease
	rebinding := !started.Before(old.Rebind)
	ctx, cancel := context.WithTimeout(framebudget.Urgent(lock.exchangeContext()), GuestCheckTimeout)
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

// With KeeperConfig.CheckGuest, neither one NAK nor the expiry takes the address from a client with Guest set.

// longestOverdueRetry is the longest time between two checks of an expired lease.
const longestOverdueRetry = time.Minute

// outlastsExpiry reports whether a record's lease stays in use until KeeperConfig.CheckGuest ends it.
func (k *Keeper) outlastsExpiry(r leaseRecord) bool {
	return k.cfg.CheckGuest != nil && r.State == bound && r.Client.Guest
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

// LossCause tells people why a client with Guest set has lost its lease. It is "" if that is not known.
func (k *Keeper) LossCause(key string) string {
	r, _ := k.records.Get(key)
	return r.LossCause
}
