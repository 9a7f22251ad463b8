// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
)

// arpWait is how long to wait for one ARP reply, and arpTries how often to ask.
const (
	arpWait  = 100 * time.Millisecond
	arpTries = 4
)

// inquiry asks target for its hardware address by ARP or neighbor discovery, from the address own. If target is
// the address of all IPv6 routers, it asks for an advertisement. The replies go to asker.
// A reply doesn't say which request it answers, but a station answers each request once. So once there
// are more replies than there were requests at some moment, one of them answers a later request.
type inquiry struct {
	conn        conn
	asker       net.HardwareAddr
	own, target netip.Addr
	hw          net.HardwareAddr // nil until it has answered
	requests    series
	answered    int
}

// find asks up to arpTries times, until there is an answer. The error is errUnanswered if there is none.
func (i *inquiry) find(ctx context.Context) error {
	for range arpTries {
		if err := i.ask(ctx, arpWait); !errors.Is(err, errUnanswered) {
			return err
		}
	}
	return errUnanswered
}

// ask asks once, and waits for an answer to this question or an earlier one.
func (i *inquiry) ask(ctx context.Context, wait time.Duration) error {
	return i.requests.transmit(ctx, i.conn, i.send, wait, i.take)
}

func (i *inquiry) send() error {
	if err := i.conn.send(i.request()); err != nil {
		return fmt.Errorf("asking for the hardware address of %s: %w", i.target, err)
	}
	return nil
}

func (i *inquiry) request() []byte {
	switch {
	case i.target == netip.IPv6LinkLocalAllRouters():
		return ether.RouterSolicitationFrame(i.asker, i.own)
	case i.target.Is6():
		return ether.SolicitationFrame(i.asker, i.own, i.target)
	}
	return ether.ARPRequest(i.asker, i.own, i.target)
}

// parseReply returns the target's hardware address, if a frame answers the request.
func (i *inquiry) parseReply(frame []byte) (net.HardwareAddr, bool) {
	switch {
	case i.target == netip.IPv6LinkLocalAllRouters():
		_, hw, ok := ether.ParseRouterAdvertisement(frame)
		return hw, ok
	case i.target.Is6():
		kind, target, from, hw, ok := ether.ParseNeighbor(frame)
		return hw, ok && from.Is6() && kind == ether.NeighborAdvertisement && target == i.target && ether.Destination6(frame) == i.own
	}
	return ether.ParseARPReply(frame, i.own, i.target)
}

func (i *inquiry) take(frame []byte) bool {
	hw, ok := i.parseReply(frame)
	if !ok {
		return false
	}
	if i.hw == nil {
		i.hw = hw
	}
	if bytes.Equal(hw, i.hw) { // otherwise another station answers for it too
		i.answered++
	}
	return true
}

// exemptWhileDropped keeps requests out of the budget for as long as OVN drops them, so that polling for
// a port to open is quick. Under a cap all of them count, because the watch doesn't see every uplink.
func (i *inquiry) exemptWhileDropped(ctx context.Context) (stop func()) {
	if account := framebudget.From(ctx); account.IsCharged() && !account.IsCapped() {
		i.requests.egress = watchEgress(ctx, i.conn, i.request())
	}
	if i.requests.egress == nil {
		return func() {}
	}
	return i.requests.egress.stop
}
