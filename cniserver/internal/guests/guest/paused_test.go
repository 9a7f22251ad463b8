// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/adoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// pausedGuest replies for the addresses that it has on each interface, once it has resumed.
type pausedGuest struct {
	links.Opener
	addrs   map[string][]netip.Addr
	resumed time.Time
}

func (g pausedGuest) ToGuest(ifname string, _ rawlink.Options) (links.Conn, error) {
	return &guestSocket{guest: g, ifname: ifname, replies: make(chan []byte, 16)}, nil
}

// guestSocket leads to one interface of a pausedGuest.
type guestSocket struct {
	guest   pausedGuest
	ifname  string
	replies chan []byte
}

func (*guestSocket) HardwareAddr() net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, 1} }
func (*guestSocket) SelectFamily(netip.Addr) error  { return nil }
func (*guestSocket) Close() error                   { return nil }

func (s *guestSocket) Send(frame []byte) error {
	if time.Now().Before(s.guest.resumed) {
		return nil
	}
	node := s.HardwareAddr()
	own := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	for _, addr := range s.guest.addrs[s.ifname] {
		switch {
		case addr.Is4() && bytes.Equal(frame, ether.ARPRequest(node, netip.IPv4Unspecified(), addr)):
			s.replies <- ether.ARPFrame(ether.ARPOpReply, node, own, addr, node, netip.IPv4Unspecified())
		case addr.Is6() && bytes.Equal(frame, ether.SolicitationFrame(node, ether.LinkLocal(node), addr)):
			s.replies <- ether.AdvertisementFrame(own, node, addr, ether.LinkLocal(node))
		}
	}
	return nil
}

func (s *guestSocket) Receive(ctx context.Context) ([]byte, error) {
	select {
	case frame := <-s.replies:
		return frame, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// TestPausedGuestLosesNothing runs each caller that can take an address from a guest, with pauses of all lengths. It also checks
// how soon the caller finds that a running guest has given the address up.
func TestPausedGuestLosesNothing(t *testing.T) {
	const ms = time.Millisecond
	old, other := netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("192.0.2.20")
	old6, other6 := netip.MustParseAddr("2001:db8::10"), netip.MustParseAddr("2001:db8::20")
	var nic, sibling state.Attachment
	nic.HostIfName = "nic"
	sibling.HostIfName = "sibling"

	// A caller reports whether it takes the old address away.
	type caller func(context.Context, *Tracker) bool
	review := func(addr, newAddr netip.Addr) caller {
		return func(ctx context.Context, g *Tracker) bool {
			return len(g.checkAddress(ctx, nic, adoption.Check{Addr: newAddr, Ask: []netip.Addr{addr}}).Abandoned) > 0
		}
	}
	claim := func(kind addressClaimKind) caller {
		c := addressClaim{seen: watcher.Abandoned{Addr: old}, present: old, claimed: other, kind: kind}
		return func(ctx context.Context, g *Tracker) bool { return g.ports.checkAddressClaim(ctx, nic, c) == c.seen }
	}
	station := func(p stations.Probe) caller {
		return func(ctx context.Context, g *Tracker) bool {
			return slices.Equal(g.ports.findSilentStations(ctx, nic, p), []netip.Addr{old})
		}
	}
	move := func(addr netip.Addr) caller {
		return func(ctx context.Context, g *Tracker) bool { return g.ports.hasMoved(ctx, nic, sibling, addr) }
	}
	keptLease := func(ctx context.Context, g *Tracker) bool { return g.ports.lacksKeptLease(ctx, nic, old, other) }
	records := cnitest.NewStore(t)
	renewal := func(ctx context.Context, g *Tracker) (hasEnded bool) {
		checker := guestlease.Checker{Asker: &followed{}, AskGuest: g.ports.askGuest, Attachments: records, Servers: dhcpservers.NewTable(time.Now)}
		s := watcher.Migrated(time.Now(), podnet.StateBound, guestLease(old.String()))
		var client guestlease.Client
		client.Follow(time.Now(), &s)
		client.Begin(time.Now(), s, []netip.Addr{other}, func(c *guestlease.Check) context.CancelFunc {
			_, hasEnded = checker.Run(ctx, nic, c).(watcher.RenewalEnded)
			return nil
		})
		return hasEnded
	}
	standby := func(ctx context.Context, g *Tracker) bool {
		return g.checkAddress(ctx, nic, adoption.Check{Addr: old, Standby: true}).Removed
	}

	for name, c := range map[string]struct {
		takes    caller
		duration time.Duration
		// longestPause is set where silence suffices: the guest has just asked for the change, or doesn't own the address.
		longestPause time.Duration
	}{
		"adopted IPv4 address":      {takes: review(old, other)},
		"adopted IPv6 address":      {takes: review(old6, other6), duration: 800 * ms},
		"lease that the node keeps": {takes: keptLease},
		"renewal by the node":       {takes: renewal, duration: 1800 * ms},
		"old second lease":          {takes: claim(oldLease)},
		"sibling's IPv4 address":    {takes: move(old), duration: 800 * ms},
		"sibling's IPv6 address":    {takes: move(old6), duration: 800 * ms},
		"station beside another":    {takes: station(stations.Probe{Addrs: []netip.Addr{old}, KnownAddrs: []netip.Addr{other}}), duration: 1800 * ms},
		"one of two stations":       {takes: station(stations.Probe{Addrs: []netip.Addr{old, other}}), duration: 1800 * ms},
		"room for a new station":    {takes: station(stations.Probe{Addrs: []netip.Addr{old}, GuestRuns: true}), duration: 1800 * ms, longestPause: 1500 * ms},
		"new second lease":          {takes: claim(newLease), duration: 900 * ms, longestPause: 600 * ms},
		"chosen address":            {takes: claim(chosenAddress), longestPause: 600 * ms},
		"address on standby":        {takes: standby, duration: 400 * ms, longestPause: 300 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			run := func(pause time.Duration, has ...netip.Addr) bool {
				guest := pausedGuest{addrs: map[string][]netip.Addr{"nic": has, "sibling": {old, old6}}, resumed: time.Now().Add(pause)}
				prober := probe.New(guest)
				return c.takes(t.Context(), &Tracker{prober: prober, ports: &guestPorts{askGuest: prober.AskGuest}})
			}
			began := time.Now()
			taken := run(0, other, other6)
			if took := time.Since(began).Round(ms); !taken || took != c.duration {
				t.Errorf("%s: a removed address is taken: %t after %v, want true after %v", name, taken, took, c.duration)
			}
			for pause := 0 * ms; pause <= cmp.Or(c.longestPause, 5*time.Second); pause += 50 * ms {
				if run(pause, old, old6, other, other6) {
					t.Errorf("%s: a pause of %v costs the guest its address", name, pause)
				}
			}
		})
	}
}
