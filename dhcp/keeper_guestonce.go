// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// ErrRefused reports that a server has rejected the request for an address, or has given the client another one.
var ErrRefused = errors.New("the DHCP server refuses the address")

// regainTimeout bounds the exchange for an expired lease. A server may ping the address for three seconds.
const regainTimeout = 8 * time.Second

// Regain says how RenewForGuest asks for an expired lease, which servers may have forgotten.
type Regain int

const (
	// NoRegain is for a lease that has not expired.
	NoRegain Regain = iota
	// RegainByDiscover lets any server offer the address. Servers ping it first, so the guest must not be able to answer.
	RegainByDiscover
	// RegainByRequest asks the lease's own server as if it had just offered the address. That causes no ping.
	RegainByRequest
	// RegainInUse is for an address whose guest answers pings, whether the lease has ended or not. It is RegainByRequest, and
	// then a DISCOVER.
	RegainInUse
	// RegainByRequestOnly is RegainByRequest without the renewal before it, and so needs only one frame.
	RegainByRequestOnly
)

// RenewForGuest tries once to extend a lease that a guest owns, on the link that KeeperConfig.Speak provides for key.
// The Keeper stores nothing. The result always has the lease's address. replies is the link on which the answers arrive, or nil
// if that is the same one. For a lease without an address, it only sends a DISCOVER, and returns the zero Lease if a server answers.
func (k *Keeper) RenewForGuest(ctx context.Context, key string, cfg Config, lease Lease, replies *Link, how Regain) (Lease, error) {
	return k.renewOnce(ctx, cfg, lease, how, func(exchange func(conn) error) error {
		return k.withGuestConn(ctx, key, func(c conn) error {
			if replies != nil {
				c = splitConn{conn: c, replies: replies.raw()}
			}
			return exchange(c)
		})
	})
}

// RenewAsGuest is like RenewForGuest, but sends on a given link and from the guest's own hardware address.
func (k *Keeper) RenewAsGuest(ctx context.Context, link *Link, cfg Config, lease Lease, how Regain) (Lease, error) {
	return k.renewOnce(ctx, cfg, lease, how, func(exchange func(conn) error) error { return exchange(link.raw()) })
}

func (k *Keeper) renewOnce(ctx context.Context, cfg Config, lease Lease, how Regain, withConn func(func(conn) error) error) (Lease, error) {
	cfg.RequiredAddr = lease.Addr.Addr()
	if err := cfg.Check(); err != nil {
		return Lease{}, fmt.Errorf("check the guest's DHCP client: %w", err)
	}
	var renewed Lease
	err := withConn(func(c conn) (err error) {
		if !lease.Addr.IsValid() {
			return k.exchangeOptions().newExchange(c, cfg).awaitOffers(ctx)
		}
		if how == RegainInUse {
			renewed, err = k.renewInUse(ctx, c, cfg, lease, false)
			return err
		}
		if how == RegainByRequestOnly {
			renewed, err = regainByRequest(ctx, k.exchangeOptions().newExchange(c, cfg), lease, rawlink.ErrNoAnswer)
			return err
		}
		renewed, err = renewByBroadcast(ctx, c, cfg, k.exchangeOptions(), lease, false)
		switch {
		case err == nil:
		case how == RegainByDiscover:
			renewed, err = regainByDiscover(ctx, c, cfg, k.exchangeOptions(), err)
		case how == RegainByRequest && lease.Server.IsValid():
			renewed, err = regainByRequest(ctx, k.exchangeOptions().newExchange(c, cfg), lease, err)
		}
		return err
	})
	if renewed.Addr.IsValid() && err != nil {
		k.cfg.Log.Warn("can't clean up after asking for a guest's lease", "addr", renewed.Addr, "err", err)
		err = nil
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return Lease{}, ctx.Err()
	}
	if how != RegainInUse && isRefusalOf(lease, err) {
		return Lease{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return renewed, err
}

// awaitOffers sends a DISCOVER, so that the observers of ctx see what each server has for the client.
func (x *exchange) awaitOffers(ctx context.Context) error {
	// A server doesn't ping an address that the client has leased, so it is not much slower than another one.
	const slowerServersWait = time.Second
	if _, err := x.broadcast(ctx, query4{}, requestTries); err != nil {
		return x.explainSilence(err)
	}
	q := query4{client: x.cfg, xid: x.xid, sent: x.keeper.now()}.observedBy(ctx)
	_ = rawlink.Await(ctx, x.conn, slowerServersWait, func(frame []byte) bool { // It always ends without a result.
		_, _ = q.parseReply(frame)
		return false
	})
	return nil
}

// splitConn sends on one conn, and receives on another.
type splitConn struct {
	conn
	replies conn
}

func (s splitConn) Receive(ctx context.Context) ([]byte, error) { return s.replies.Receive(ctx) }

// isRefusalOf reports whether an error is the refusal of a lease by its own server. The server of another scope always refuses.
func isRefusalOf(lease Lease, err error) bool {
	rejection, ok := errors.AsType[*rejectionError](err)
	if !ok {
		return false
	}
	areKnown := lease.Server.IsValid() && rejection.server.IsValid()
	return !areKnown || rejection.server == lease.Server
}

// regainByRequest returns err if the server doesn't answer.
func regainByRequest(ctx context.Context, x *exchange, lease Lease, err error) (Lease, error) {
	renewed, failure := x.broadcast(ctx, query4{isRequest: true, addr: lease.Addr.Addr(), requireAddr: true, server: lease.Server}, rebootTries)
	if errors.Is(failure, rawlink.ErrNoAnswer) {
		return Lease{}, err
	}
	return renewed, failure
}

// regainByDiscover returns err if no server answers.
func regainByDiscover(ctx context.Context, c conn, cfg Config, opts keeperOptions, err error) (Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, regainTimeout)
	defer cancel()
	opts.stopOnNAK = true
	renewed, failure := acquire4(ctx, c, cfg, opts)
	if _, isSilent := errors.AsType[*SilenceError](failure); isSilent {
		return Lease{}, err
	}
	if other, ok := errors.AsType[*OtherAddressError](failure); ok {
		return Lease{}, &rejectionError{server: other.Server, text: other.Error(), offered: other.Offered}
	}
	return renewed, failure
}
