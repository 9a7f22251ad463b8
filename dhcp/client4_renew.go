// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// renewLease sends one request to extend a lease. It returns the lease as the server has renewed it, possibly with
// another address. The error is rawlink.ErrNoAnswer if no answer came within wait, and a *rejection if the address must
// no longer be used.
//
// RFC 2131, 4.3.2 and table 4: the address is in ciaddr, not in option 50, and option 54 names no server.
// The message is sent from the leased address. In RENEWING it goes to the lease's server, and only that
// server's answer counts. In REBINDING it goes to all servers. Any of them may answer, and is the lease's
// server from then on. Servers answer to the leased address, so the message needs no broadcast flag.
//
// Before OVN 26.09, its relay ignores a broadcast from the leased address, so behind it a client rebinds from 0.0.0.0.
// The relay sends the answer to yiaddr unless it has the broadcast flag, and port security would drop a NAK or another address.
func renewLease(ctx context.Context, c conn, cfg Config, opts keeperOptions, lease Lease, rebinding bool, wait time.Duration) (Lease, error) {
	if cfg.IPv6 {
		return renewLease6(ctx, c, cfg, opts, lease, rebinding, wait)
	}
	x := opts.newExchange(c, cfg)
	// secs is the "seconds elapsed since client began address acquisition or renewal process".
	x.secs = uint16(min(max(x.keeper.now().Sub(lease.Renew), 0)/time.Second, 0xffff))
	m := x.newMessage(dhcpv4.MessageTypeRequest)
	m.ClientIPAddr = lease.Addr.Addr().AsSlice()
	from := netip.AddrPortFrom(lease.Addr.Addr(), dhcpv4.ClientPort)
	to, hopHW := serverBroadcastAddr(), ether.Broadcast()
	q := query4{client: x.cfg, xid: x.xid, isRequest: true, held: lease.Addr, mayChangeAddr: !cfg.Probe, isUnicast: !rebinding}
	if rebinding && cfg.OVNRelay {
		from = netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
		m.SetBroadcast()
	}
	if !rebinding {
		q.server, to = lease.Server, netip.AddrPortFrom(lease.Server, dhcpv4.ServerPort)
		hop := neigh.Query{Conn: c, SenderMAC: lease.HardwareAddr, SenderIP: neigh.SenderFor(ctx, lease.Addr.Addr()), Target: lease.NextHop()}
		err := hop.Resolve(ctx)
		hopHW = hop.TargetMAC
		if errors.Is(err, rawlink.ErrNoAnswer) && len(lease.ServerHW) == 6 {
			hopHW, err = lease.ServerHW, nil
		}
		if err != nil {
			return Lease{}, fmt.Errorf("resolve next hop %s: %w", hop.Target, err)
		}
	}
	q.sent = x.keeper.now()
	renewed, err := x.sendAndAwait(ctx, q, ether.UDPFrame(lease.HardwareAddr, hopHW, from, to, dhcpwire.Encode(m)), wait)
	return renewed, x.explainSilence(err)
}

// A server that has forgotten a lease rejects or ignores its renewal. After a DISCOVER, dnsmasq and ISC dhcpd ping the address,
// and take the client's own reply for a conflict. But they and Kea grant a free address without a ping if a REQUEST names the
// server, as if it had made an offer. So every DISCOVER for an address in use directly follows such a REQUEST.

// unofferedTries is how many times that REQUEST is sent to a silent server, within about a third of a second.
const unofferedTries = 3

// regainInUse asks for the address of a lease whose renewal has failed with err.
func regainInUse(ctx context.Context, c conn, cfg Config, opts keeperOptions, lease Lease, err error) (Lease, error) {
	cfg.RequiredAddr = lease.Addr.Addr()
	x := opts.newExchange(c, cfg)
	tries := unofferedTries
	rejection, wasRejected := errors.AsType[*rejectionError](err)
	if wasRejected {
		lease.Server = cmp.Or(lease.Server, rejection.server)
		tries = rebootTries
		ctx = framebudget.Persistent(ctx)
	} else if !errors.Is(err, rawlink.ErrNoAnswer) {
		return Lease{}, err
	}
	if !lease.Server.IsValid() {
		return x.discoverOnce(ctx, lease.Server)
	}
	renewed, err := x.requestRequiredAddr(ctx, lease.Server, tries)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		if wasRejected && dhcpreply.OnRefusalOf(ctx) == dhcpreply.GiveUp {
			return Lease{}, rejection
		}
		renewed, err = x.discoverOnce(ctx, lease.Server)
		if wasRejected && errors.Is(err, rawlink.ErrNoAnswer) {
			return x.confirmRejection(ctx, opts, lease)
		}
		if err != nil {
			return Lease{}, err
		}
	}
	if err == nil {
		// A server that had only forgotten the lease renews it now. dnsmasq rejects it if it has reserved another address.
		if _, again := renewByBroadcast(framebudget.Persistent(ctx), c, cfg, opts, renewed, false); isRefusalOf(renewed, again) {
			err = again
		}
	}
	switch next := dhcpreply.OnRefusalOf(ctx); {
	case !isRefusalOf(lease, err), next == dhcpreply.GiveUp:
		return renewed, err
	case next == dhcpreply.AskForOffer:
		return x.askForOffer(framebudget.Persistent(ctx), lease.Server, err)
	}
	renewed, failure := regainByDiscover(framebudget.Persistent(ctx), c, cfg, opts, err)
	switch {
	case failure == nil, isRefusalOf(lease, failure) && ctx.Err() == nil:
		return renewed, failure
	case ctx.Err() != nil:
		return Lease{}, ctx.Err() // The server may not have had the time to make an offer.
	}
	return Lease{}, err
}

// confirmRejection is for a server that has rejected a renewal, and has then been silent. Kea does that if it has no address for
// the client. So may a server that has forgotten the lease and drops requests at random, but not several times in a row.
func (x *exchange) confirmRejection(ctx context.Context, opts keeperOptions, lease Lease) (Lease, error) {
	const rounds = 5
	for round := 1; ; round++ {
		renewed, err := renewByBroadcast(framebudget.Once(ctx), x.conn, x.cfg, opts, lease, false)
		if round == rounds || !isRefusalOf(lease, err) {
			return renewed, err
		}
		if renewed, err := x.requestRequiredAddr(ctx, lease.Server, unofferedTries); !errors.Is(err, rawlink.ErrNoAnswer) {
			return renewed, err
		}
	}
}

// askForOffer finds out what a server offers in place of the address that it has refused. Without an offer it returns that refusal.
func (x *exchange) askForOffer(ctx context.Context, server netip.Addr, refusal error) (Lease, error) {
	offer, err := x.broadcast(ctx, query4{}, requestTries)
	switch {
	case err == nil && x.cfg.acceptsAddr(offer.Addr):
		return x.requestRequiredAddr(ctx, offer.Server, rebootTries)
	case err == nil && offer.Server == server:
		return Lease{}, x.rejectionBy(offer)
	}
	return Lease{}, refusal
}

func (x *exchange) rejectionBy(offer Lease) error {
	return &rejectionError{server: offer.Server, text: x.otherAddressError(offer).Error(), offered: offer.Addr.Addr()}
}

// requestRequiredAddr sends the REQUEST of a client that has selected a server's offer of Config.RequiredAddr.
func (x *exchange) requestRequiredAddr(ctx context.Context, server netip.Addr, tries int) (Lease, error) {
	return x.broadcast(ctx, query4{isRequest: true, addr: x.cfg.RequiredAddr, requireAddr: true, server: server}, tries)
}

// discoverOnce looks for any server that grants Config.RequiredAddr, while the lease's own is silent.
func (x *exchange) discoverOnce(ctx context.Context, own netip.Addr) (Lease, error) {
	const rounds = 3
	for round := 1; ; round++ {
		best, err := x.bestOffer(ctx, own)
		if err != nil {
			return Lease{}, err
		}
		// The server may offer another address only because the client has answered its ping.
		lease, err := x.requestRequiredAddr(framebudget.Persistent(ctx), best.Server, rebootTries)
		if err == nil || ctx.Err() != nil || x.cfg.acceptsAddr(best.Addr) {
			return lease, err
		}
		// An overloaded server may then drop the REQUEST, but it doesn't answer just the DISCOVERs several times in a row.
		mayBeLoss := errors.Is(err, rawlink.ErrNoAnswer) && best.Server == own && dhcpreply.OnRefusalOf(ctx) != dhcpreply.GiveUp
		if !mayBeLoss || round == rounds {
			return Lease{}, x.rejectionBy(best)
		}
	}
}

// bestOffer prefers an offer of Config.RequiredAddr, and then one of the lease's own server. It doesn't retransmit the DISCOVER,
// which could then be the first message that a restarted server gets.
func (x *exchange) bestOffer(ctx context.Context, own netip.Addr) (Lease, error) {
	best, err := x.broadcast(ctx, query4{addr: x.cfg.RequiredAddr}, 1)
	if err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
		return Lease{}, err
	}
	if !x.cfg.acceptsAddr(best.Addr) {
		q := query4{client: x.cfg, xid: x.xid, sent: x.keeper.now()}.observedBy(ctx)
		err = rawlink.Await(ctx, x.conn, otherServersWait, func(frame []byte) bool {
			offer, err := q.parseReply(frame)
			if err == nil && (!best.Addr.IsValid() || offer.Server == own || x.cfg.acceptsAddr(offer.Addr)) {
				best = offer
			}
			return x.cfg.acceptsAddr(best.Addr)
		})
	}
	if !best.Addr.IsValid() {
		return Lease{}, x.explainSilence(err)
	}
	return best, nil
}
