// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

const (
	// At first Reach asks again quickly, because what it waits for takes only milliseconds.
	firstReach, longestReach = 5 * time.Millisecond, 100 * time.Millisecond
	// After reachTime without an answer, Reach checks whether the next hop answers anybody.
	reachTime = time.Second

	// Announce asks every announceSoon for announceTime, and every announceLate after that. After the
	// first answer it asks announceMore more times, for switches that missed the earlier requests.
	announceSoon, announceLate = 10 * time.Millisecond, 100 * time.Millisecond
	announceTime               = time.Second
	announceMore               = 3
)

// ErrSilent reports that a station does not answer ARP, whoever asks.
var ErrSilent = errors.New("next hop does not answer ARP")

// Reach waits until the network lets the owner of a lease send. It asks by ARP, from the
// leased address, for the next hop to the DHCP server until that answers, and returns the
// next hop's addresses. The error is ctx's if ctx ends first. It is ErrSilent if the next hop
// doesn't answer a request without a sender address either, so that its silence says nothing.
// From an IPv6 address it asks by neighbor discovery, for the lease's Gateway.
func Reach(ctx context.Context, link *Link, lease Lease) (hop netip.Addr, hw net.HardwareAddr, err error) {
	if err := link.hearFamilyOf(lease.Addr.Addr()); err != nil {
		return hop, nil, err
	}
	return reach(ctx, link, link.hw, lease)
}

func reach(ctx context.Context, c conn, asker net.HardwareAddr, lease Lease) (hop netip.Addr, hw net.HardwareAddr, err error) {
	hop, own := nextHop(lease), lease.Addr.Addr()
	if !routedHop(lease).IsValid() {
		return hop, nil, fmt.Errorf("%w: no gateway or DHCP server is known on the subnet", ErrSilent)
	}
	poll := inquiry{conn: c, asker: asker, own: own, target: hop}
	stop := poll.exemptWhileDropped(ctx)
	defer stop()
	// Under a cap the first request waits for its turn, which must not count as silence.
	if err := poll.ask(ctx, firstReach); !errors.Is(err, errUnanswered) {
		return hop, poll.hw, err
	}
	soon, cancel := context.WithTimeout(ctx, reachTime)
	defer cancel()
	hw, err = askUntilAnswered(soon, &poll)
	if err == nil || soon.Err() == nil || ctx.Err() != nil {
		return hop, hw, err
	}
	if _, err := resolve(ctx, c, asker, hop); err != nil {
		return hop, nil, err
	}
	hw, err = askUntilAnswered(ctx, &poll)
	return hop, hw, err
}

// Announce makes the switches of a network learn that the client of a lease now speaks
// from link, even if link's interface has another hardware address. It asks by ARP, as
// the client, for the next hop to the DHCP server until that answers: from then on,
// frames to the client arrive here. own is the client's address, or 0.0.0.0 if no
// station is to take note of it (RFC 5227). The error is ctx's if ctx ends first.
func Announce(ctx context.Context, link *Link, lease Lease, own netip.Addr) error {
	hop := nextHop(lease)
	if !hop.IsValid() {
		hop = lease.Addr.Addr() // no station answers that, but all switches see it
	}
	return announce(ctx, link, inquiry{conn: link, asker: lease.HardwareAddr, own: own, target: hop})
}

// Announce6 is Announce for a network without IPv4. It solicits routers, from the link-local address that follows from
// the client's hardware address.
func Announce6(ctx context.Context, link *Link, client net.HardwareAddr) error {
	return announce(ctx, link, inquiry{conn: link, asker: client, own: ether.LinkLocal(client), target: netip.IPv6LinkLocalAllRouters()})
}

func announce(ctx context.Context, link *Link, poll inquiry) error {
	if err := link.hearFamilyOf(poll.target); err != nil {
		return err
	}
	stop := poll.exemptWhileDropped(ctx)
	defer stop()
	wait := announceSoon
	for began := time.Now(); ; {
		err := poll.ask(ctx, wait)
		if err == nil {
			break
		}
		if !errors.Is(err, errUnanswered) {
			return err
		}
		if time.Since(began) > announceTime {
			wait = announceLate
		}
	}
	for range announceMore {
		if pause(ctx, announceLate); ctx.Err() != nil {
			return ctx.Err()
		}
		if err := poll.ask(ctx, announceLate); err != nil && !errors.Is(err, errUnanswered) {
			return err
		}
	}
	return nil
}

// askUntilAnswered asks until the target answers.
func askUntilAnswered(ctx context.Context, poll *inquiry) (net.HardwareAddr, error) {
	for wait := 2 * firstReach; ; wait = min(2*wait, longestReach) {
		if err := poll.ask(ctx, wait); !errors.Is(err, errUnanswered) {
			return poll.hw, err
		}
	}
}

// Resolve returns the hardware address of a station on the link. It asks by ARP
// from the hardware address asker, but without an IP address, so that no station
// takes note of it (RFC 5227). The error is ErrSilent if there is no answer.
func Resolve(ctx context.Context, link *Link, asker net.HardwareAddr, target netip.Addr) (net.HardwareAddr, error) {
	if err := link.hearFamilyOf(target); err != nil {
		return nil, err
	}
	return resolve(ctx, link, asker, target)
}

func resolve(ctx context.Context, c conn, asker net.HardwareAddr, target netip.Addr) (net.HardwareAddr, error) {
	ask := inquiry{conn: c, asker: asker, own: netip.IPv4Unspecified(), target: target}
	if target.Is6() {
		ask.own = ether.LinkLocal(asker) // a question from :: would be a claim to the target
	}
	err := ask.find(ctx)
	if errors.Is(err, errUnanswered) {
		return nil, fmt.Errorf("%w: %s", ErrSilent, target)
	}
	return ask.hw, err
}

// Solicit asks whether an IPv6 address is free (RFC 4862, 5.4.2), from the hardware
// address asker and without an IPv6 address. It does not wait for an answer.
func Solicit(link *Link, asker net.HardwareAddr, target netip.Addr) error {
	return link.send(ether.SolicitationFrame(asker, netip.IPv6Unspecified(), target))
}
