// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const (
	// ReplyWait is how long a Query waits for the reply to one request.
	ReplyWait = 100 * time.Millisecond
	// ResolveTries is how many requests Query.Resolve sends at most.
	ResolveTries = 4
	// ConfirmTries is how often Query.Confirm waits in vain before it gives up.
	ConfirmTries = 5
)

// ErrSilent reports that a neighbor does not answer, whatever the sender address of the request.
var ErrSilent = errors.New("next hop does not answer ARP")

// Resolve returns the MAC address of a neighbor. It sends requests from the MAC address sender. For IPv4 they are ARP
// probes, which have no sender IP address and so change no ARP cache (RFC 5227). The error is ErrSilent if there is
// no reply.
func Resolve(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, target netip.Addr) (net.HardwareAddr, error) {
	if err := c.SelectFamily(target); err != nil {
		return nil, err
	}
	return resolveFrom(ctx, c, sender, ProbeSourceAddr(sender, target), target)
}

// resolveFrom is Resolve with requests from senderIP. It doesn't call SelectFamily.
func resolveFrom(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, senderIP, target netip.Addr) (net.HardwareAddr, error) {
	q := Query{Conn: c, SenderMAC: sender, SenderIP: senderIP, Target: target}
	err := q.Resolve(ctx)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return nil, fmt.Errorf("%w: %s", ErrSilent, target)
	}
	return q.TargetMAC, err
}

// ProbeSourceAddr returns the sender IP address of a request that must not claim any address. For IPv6 that is the
// link-local address, because a solicitation from :: would announce that the sender is about to use target.
func ProbeSourceAddr(sender net.HardwareAddr, target netip.Addr) netip.Addr {
	if target.Is6() {
		return ether.LinkLocal(sender)
	}
	return netip.IPv4Unspecified()
}

// Query asks a neighbor for its MAC address, by ARP or neighbor discovery, and counts requests and replies. It doesn't
// call SelectFamily on its Conn.
type Query struct {
	Conn rawlink.Conn
	// SenderMAC and SenderIP are the source of the requests. The replies go to SenderMAC.
	SenderMAC net.HardwareAddr
	SenderIP  netip.Addr
	// Target is the neighbor. If it is the IPv6 all-routers address, the requests are router solicitations.
	Target netip.Addr
	// To makes the requests unicasts. Optional.
	To net.HardwareAddr
	// LikelyMAC makes every second ARP probe a unicast, which passes a fabric that drops broadcast probes. Optional.
	LikelyMAC net.HardwareAddr
	// TargetMAC is the result. It is nil until Target has replied.
	TargetMAC net.HardwareAddr

	requests rawlink.Retransmitter
	replies  int
}

// NewProbeQuery returns a Query whose requests claim no address.
func NewProbeQuery(c rawlink.Conn, sender net.HardwareAddr, target netip.Addr) Query {
	return Query{Conn: c, SenderMAC: sender, SenderIP: ProbeSourceAddr(sender, target), Target: target}
}

// Resolve sends up to ResolveTries requests, until there is a reply. The error is rawlink.ErrNoAnswer if there is none.
func (q *Query) Resolve(ctx context.Context) error { return q.ResolveWith(ctx, Neighbor) }

// ResolveWith is like Resolve, with the tries and waits of a policy.
func (q *Query) ResolveWith(ctx context.Context, policy Policy) error {
	for range policy.Tries {
		if policy.SkipsNoTry {
			q.requests = rawlink.Retransmitter{}
		}
		if err := q.ask(ctx, policy.WaitFor(q.Target)); !errors.Is(err, rawlink.ErrNoAnswer) {
			return err
		}
	}
	return rawlink.ErrNoAnswer
}

// Confirm waits until the resolved neighbor replies to a new request from senderIP. Frames leave in order, so that
// proves that all frames sent before the call have left too. The error is rawlink.ErrNoAnswer if there is no such reply.
//
// A reply doesn't say which request it answers, but a host answers each request once. So if there are more replies
// than there were unanswered requests before the call, one of them answers a new request. If those requests were lost, that
// takes several new ones. So a reply costs no try, and the request after it is no retransmission, which the node's limit on
// sent frames could skip.
func (q *Query) Confirm(ctx context.Context, senderIP netip.Addr) error {
	fresh := Query{Conn: q.Conn, SenderMAC: q.SenderMAC, SenderIP: senderIP, Target: q.Target, LikelyMAC: q.LikelyMAC, TargetMAC: q.TargetMAC}
	outstanding := 0
	if q.SenderIP == senderIP {
		outstanding = q.requests.Sent() - q.replies
	}
	for tries := 0; tries < ConfirmTries; {
		before := fresh.replies
		err := fresh.ask(ctx, ReplyWait)
		switch {
		case err != nil && !errors.Is(err, rawlink.ErrNoAnswer):
			return err
		case fresh.replies > outstanding:
			return nil
		case fresh.replies > before:
			fresh.requests = rawlink.Retransmitter{}
		default:
			tries++
		}
	}
	return rawlink.ErrNoAnswer
}

// HandleFrame records a frame if it is a reply to the Query, and reports whether it is. A caller that receives from
// the Conn itself between Resolve and Confirm must pass all frames here, so that late replies are counted.
func (q *Query) HandleFrame(frame []byte) bool {
	mac, ok := q.parseReply(frame)
	if !ok {
		return false
	}
	if q.TargetMAC == nil {
		q.TargetMAC = mac
	}
	if bytes.Equal(mac, q.TargetMAC) { // otherwise a second host answers for the same address
		q.replies++
	}
	return true
}

// ask sends one request, and waits for a reply to it or to an earlier one.
func (q *Query) ask(ctx context.Context, wait time.Duration) error {
	return q.requests.Transmit(ctx, q.Conn, q.sendRequest, wait, func(frame []byte) bool {
		if q.Target == netip.IPv6LinkLocalAllRouters() {
			AnswerSolicitation(ctx, q.Conn, q.SenderMAC, frame)
		}
		return q.HandleFrame(frame)
	})
}

func (q *Query) sendRequest() error {
	if err := q.Conn.Send(q.RequestFrame()); err != nil {
		return fmt.Errorf("ask for the hardware address of %s: %w", q.Target, err)
	}
	return nil
}

// RequestFrame returns the request, for a caller that sends it by itself.
func (q *Query) RequestFrame() []byte {
	to := q.To
	if sent := q.requests.Sent(); to == nil && q.SenderIP.IsUnspecified() && sent > 0 && sent%2 == 0 {
		to = q.LikelyMAC
	}
	switch {
	case q.Target == netip.IPv6LinkLocalAllRouters():
		return ether.RouterSolicitationFrame(q.SenderMAC, q.SenderIP)
	case q.Target.Is6() && to != nil:
		return ether.UnicastSolicitationFrame(q.SenderMAC, to, q.SenderIP, q.Target)
	case q.Target.Is6():
		return ether.SolicitationFrame(q.SenderMAC, q.SenderIP, q.Target)
	}
	frame := ether.ARPRequest(q.SenderMAC, q.SenderIP, q.Target)
	copy(frame, to)
	return frame
}

// parseReply returns the target's MAC address if a frame is a reply to the Query.
func (q *Query) parseReply(frame []byte) (net.HardwareAddr, bool) {
	switch {
	case q.Target == netip.IPv6LinkLocalAllRouters():
		_, mac, ok := ether.ParseRouterAdvertisement(frame)
		return mac, ok
	case q.Target.Is6():
		kind, target, from, mac, ok := ether.ParseNeighbor(frame)
		return mac, ok && from.Is6() && kind == ether.NeighborAdvertisement && target == q.Target && ether.Destination6(frame) == q.SenderIP
	}
	return ether.ParseARPReply(frame, q.SenderIP, q.Target)
}

// skipRateLimitWhileDropped exempts the requests from the node's limit on sent frames for as long as OVN drops them, so
// that polling until OVN lets the port send is quick. If a maximum frame rate is configured, all requests count,
// because an EgressWatch doesn't see frames leave on every uplink.
func (q *Query) skipRateLimitWhileDropped(ctx context.Context) (stop func()) {
	if account := framebudget.From(ctx); account.IsCharged() && !account.IsCapped() {
		q.requests.Egress = rawlink.WatchEgress(ctx, q.Conn, q.RequestFrame())
	}
	if q.requests.Egress == nil {
		return func() {}
	}
	return q.requests.Egress.Stop
}

const (
	// AwaitNextHopReply retransmits quickly at first, because OVN usually lets a port send within milliseconds.
	firstReachWait, longestReachWait = 5 * time.Millisecond, 100 * time.Millisecond
	// After reachTimeout without a reply, AwaitNextHopReply checks whether the next hop answers at all.
	reachTimeout = time.Second
)

// AwaitNextHopReply waits until the network lets a host send from senderIP. It sends requests from that address until nextHop
// replies, and returns the next hop's MAC address. If ctx ends first, the error is ctx's. The error is ErrSilent if the
// next hop doesn't reply to Resolve either, since its silence then says nothing about senderIP.
func AwaitNextHopReply(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, senderIP, nextHop netip.Addr) (net.HardwareAddr, error) {
	if err := c.SelectFamily(senderIP); err != nil {
		return nil, err
	}
	q := Query{Conn: c, SenderMAC: sender, SenderIP: senderIP, Target: nextHop}
	stop := q.skipRateLimitWhileDropped(ctx)
	defer stop()
	// If a maximum frame rate is configured, the first request may be delayed. That time must not count toward reachTimeout.
	if err := q.ask(ctx, firstReachWait); !errors.Is(err, rawlink.ErrNoAnswer) {
		return q.TargetMAC, err
	}
	limited, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	mac, err := q.askUntilAnswered(limited)
	if err == nil || limited.Err() == nil || ctx.Err() != nil {
		return mac, err
	}
	_, err = Resolve(ctx, c, sender, nextHop)
	if err == nil {
		return q.askUntilAnswered(ctx)
	}
	if !errors.Is(err, ErrSilent) {
		return nil, err
	}
	// OVN may have allowed senderIP since the last request, and then it drops ARP probes instead. This is a new Query,
	// because the frame budget may skip all retransmissions of the old one.
	return resolveFrom(ctx, c, sender, senderIP, nextHop)
}

// askUntilAnswered retransmits the request at growing intervals until the target replies. They double only with every
// second request, because on average half of the last interval passes after OVN has begun to let the port send.
func (q *Query) askUntilAnswered(ctx context.Context) (net.HardwareAddr, error) {
	for try := 1; ; try++ {
		if err := q.ask(ctx, backoff.Delay(firstReachWait, longestReachWait, try/2)); !errors.Is(err, rawlink.ErrNoAnswer) {
			return q.TargetMAC, err
		}
	}
}

// FindSilent asks for one or more addresses of one family at once, and returns those that get no reply. If senderIP is the zero
// Addr, the requests claim no address. Of the policy it uses only the tries and waits. It is for hosts on the node, so the
// requests don't count against the node's limit on sent frames.
func FindSilent(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, senderIP netip.Addr, addrs []netip.Addr, policy Policy) ([]netip.Addr, error) {
	if err := c.SelectFamily(addrs[0]); err != nil {
		return nil, err
	}
	senderIP = cmp.Or(senderIP, ProbeSourceAddr(sender, addrs[0]))
	queryFor := func(addr netip.Addr) *Query {
		return &Query{Conn: c, SenderMAC: sender, SenderIP: senderIP, Target: addr}
	}
	silent := slices.Clone(addrs)
	allHaveReplied := func(frame []byte) bool {
		silent = slices.DeleteFunc(silent, func(addr netip.Addr) bool { return queryFor(addr).HandleFrame(frame) })
		return len(silent) == 0
	}
	for try := 0; try < policy.Tries && len(silent) > 0; try++ {
		for _, addr := range silent {
			if err := queryFor(addr).sendRequest(); err != nil {
				return nil, err
			}
		}
		if err := rawlink.Await(ctx, c, policy.WaitFor(addrs[0]), allHaveReplied); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return nil, err
		}
	}
	return silent, nil
}
