// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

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
