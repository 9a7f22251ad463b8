// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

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
