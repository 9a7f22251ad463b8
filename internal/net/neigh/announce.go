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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const (
	// The interval between the requests of Announce grows from fastAnnounceInterval to slowAnnounceInterval.
	fastAnnounceInterval = 10 * time.Millisecond
	slowAnnounceInterval = 100 * time.Millisecond
	// extraAnnouncements is how many requests follow the first reply, for switches that missed the earlier ones.
	extraAnnouncements = 3
)

// Announce makes the switches of a network learn that the MAC address sender is now behind c. It sends requests for
// target until that replies, which proves that frames to sender arrive here. If ctx ends first, the error is ctx's.
func Announce(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, senderIP, target netip.Addr) error {
	if err := c.SelectFamily(target); err != nil {
		return err
	}
	q := Query{Conn: c, SenderMAC: sender, SenderIP: senderIP, Target: target}
	stop := q.skipRateLimitWhileDropped(ctx)
	defer stop()
	for began := time.Now(); ; {
		err := q.ask(ctx, announceInterval(time.Since(began)))
		if err == nil {
			break
		}
		if !errors.Is(err, rawlink.ErrNoAnswer) {
			return err
		}
	}
	for range extraAnnouncements {
		if err := backoff.Sleep(ctx, slowAnnounceInterval); err != nil {
			return err
		}
		if err := q.ask(ctx, slowAnnounceInterval); err != nil && !errors.Is(err, rawlink.ErrNoAnswer) {
			return err
		}
	}
	return nil
}

// AnnounceUnanswered is Announce for an IPv4 target that no other host has. It sends requests until ctx ends, and succeeds if
// one of them was seen to leave the virtual switch.
func AnnounceUnanswered(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr, senderIP, target netip.Addr) error {
	watch := rawlink.WatchEgress(ctx, c, ether.ARPRequest(sender, senderIP, target))
	if watch == nil {
		return Announce(ctx, c, sender, senderIP, target)
	}
	defer watch.Stop()
	if err := Announce(ctx, c, sender, senderIP, target); !watch.HasLeft() {
		return err
	}
	return nil
}

// announceInterval returns a tenth of the time that has passed, within the limits. So the interval adds little to a
// guest's outage, and the requests stay well within the quota of the port's watcher, which counts them as the guest's.
func announceInterval(passed time.Duration) time.Duration {
	return min(max(passed/10, fastAnnounceInterval), slowAnnounceInterval)
}

// AnnounceToRouters is Announce for a network without IPv4. It sends router solicitations, from the link-local
// address that is derived from sender.
func AnnounceToRouters(ctx context.Context, c rawlink.Conn, sender net.HardwareAddr) error {
	return Announce(ctx, c, sender, ether.LinkLocal(sender), netip.IPv6LinkLocalAllRouters())
}
