// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// announceTimeout bounds one round of announcements. OVN has to enable the port first.
	announceTimeout = 5 * time.Second
	// Rounds follow each other at intervals that grow to longestAnnouncePause. After maxRounds, which take more than five
	// minutes, the switches have forgotten the guest's previous location.
	longestAnnouncePause = 15 * time.Second
	maxRounds            = 20
	// roundsWithRequest is how many rounds may include a DHCP request.
	roundsWithRequest = 3
)

// errLeaseUnknown reports that a guest from another cluster or plugin has no network, because its lease has not been found.
var errLeaseUnknown = errors.New("the guest's lease is not known")

// announcing is the progress of making the physical network learn that a NIC's MAC addresses are on this node now.
type announcing struct {
	// due is when the next round begins, or the zero Time during one.
	due    time.Time
	rounds int
	// confirmed are the MAC addresses that need no further round.
	confirmed []string
}

// announcementRound is one attempt to announce the MAC addresses that are not confirmed.
type announcementRound struct {
	snapshot
	announcing
}

// advanceAnnouncement starts the next round of a port's announcements if that is due.
func (g *guestPorts) advanceAnnouncement(p *guestPort, now time.Time) time.Time {
	if p.announcing == nil {
		return time.Time{}
	}
	if !duetime.IsDue(now, p.announcing.due) {
		return p.announcing.due
	}
	p.announcing.due = time.Time{}
	round := announcementRound{p.snapshot(), *p.announcing}
	g.start(p, func(ctx context.Context, a state.Attachment) {
		confirmed, err := g.runner.announce(ctx, a, round)
		if err != nil && ctx.Err() == nil && round.rounds == 1 {
			g.log.Warn("can't confirm that the physical network knows a migrated guest's new location; will retry", "key", p.key, "err", err)
		}
		g.finish(p, func(now time.Time) { p.finishRound(now, confirmed, err) })
	})
	return time.Time{}
}

// finishRound records the result of a round of announcements, and plans the next one if it has failed.
func (p *guestPort) finishRound(now time.Time, confirmed []string, err error) {
	if p.enabling {
		p.enabling = false
		p.plan(portTask{publish: !p.state.Answered, sync: true}) // Open vSwitch still has the addresses of the ADD
	}
	progress := p.announcing
	progress.confirmed = append(progress.confirmed, confirmed...)
	progress.due = now.Add(backoff.Delay(firstRetry, longestAnnouncePause, progress.rounds))
	progress.rounds++
	switch {
	case err != nil && progress.rounds < maxRounds:
	case errors.Is(err, errLeaseUnknown):
		progress.due = now.Add(longestRetry)
	default:
		p.announcing = nil
		p.plan(portTask{changed: true})
	}
}

// announcementsOf returns an announcement for each MAC address of a NIC that has an IP address, whatever its source. own is
// the state of the NIC's lease.
func announcementsOf(a state.Attachment, own watcher.State) (all []probe.Announcement) {
	addrs := a.PortAddresses(a.WithIPv6(podapi.GuestEntry(a, own.Publication())))
	add := func(mac net.HardwareAddr, lease dhcp.Lease) {
		var choices []probe.Announcement
		for _, addr := range addrs.OfMAC(mac.String()).Own() {
			if addr.Addr().IsGlobalUnicast() {
				choice := announcementFrom(mac, addr, lease, a.Adoption)
				if a.IsGranted(choice.Peer) { // the guest may itself be the gateway
					choice.Peer = addr.Addr()
					choice.Unanswered = true
				}
				choices = append(choices, choice)
			}
		}
		if len(choices) > 0 {
			answered := slices.IndexFunc(choices, func(c probe.Announcement) bool { return !c.Unanswered })
			all = append(all, choices[max(answered, 0)])
		}
	}
	add(a.HardwareAddr(), own.Lease)
	if len(all) == 0 && !a.HasIPv4() {
		all = append(all, announcementToRouters(a.HardwareAddr())) // the addresses of a guest from another cluster aren't known
	}
	for _, s := range a.Stations {
		if mac, err := net.ParseMAC(s.MAC); err == nil {
			add(mac, s.Port.Lease)
		}
	}
	return all
}

// announcementFrom returns the announcement that one address allows. lease is that of the MAC address.
func announcementFrom(mac net.HardwareAddr, addr portaddr.Address, lease dhcp.Lease, offer *podnet.Adoption) probe.Announcement {
	if addr.Addr().Is6() {
		return announcementToRouters(mac)
	}
	peer := lease.NextHop()
	if addr.Source == portaddr.Adopted {
		i := slices.IndexFunc(offer.Granted, func(granted podnet.AdoptedAddress) bool { return granted.Addr.Addr() == addr.Addr() })
		peer = offer.Granted[i].Gateway
	}
	from := netip.IPv4Unspecified() // so that the ARP isn't mistaken for the guest's own use of the address
	if addr.Phase == portaddr.Confirmed {
		from = addr.Addr()
	}
	return probe.Announcement{MAC: mac, From: from, PrefixLength: addr.Prefix.Bits(), Peer: cmp.Or(peer, addr.Addr()), Unanswered: !peer.IsValid() || peer == addr.Addr()}
}

func announcementToRouters(mac net.HardwareAddr) probe.Announcement {
	return probe.Announcement{MAC: mac, From: ether.LinkLocal(mac), Peer: netip.IPv6LinkLocalAllRouters()}
}

// announce runs one round. It returns the MAC addresses that need no further one, and an error if others do.
func (g *Tracker) announce(ctx context.Context, a state.Attachment, round announcementRound) (confirmed []string, err error) {
	if a.State == state.Leaving || a.HasVF() {
		return nil, nil // a guest with a virtual function announces itself
	}
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), announceTimeout)
	defer cancel()
	if round.rounds == 0 {
		ctx = framebudget.Failover(ctx)
	}
	a = g.withSnapshot(a, round.snapshot)
	own := round.state
	if lease, ok := g.keeper.Lease(a.Key()); ok && a.NeedsLeaseKeeper() {
		own = watcher.Migrated(g.keeper.Now(), podnet.StateBound, lease)
	}
	all := announcementsOf(a, own)
	pending := slices.DeleteFunc(all, func(n probe.Announcement) bool { return slices.Contains(round.confirmed, n.MAC.String()) })
	errs := make([]error, len(pending))
	var sending panics.Group
	for i, n := range pending {
		done := make(chan struct{})
		sending.Go(func() {
			defer close(done)
			errs[i] = g.prober.Announce(ctx, a, n)
		})
		if round.rounds < roundsWithRequest && !n.Unanswered && canAskAsGuest(a) {
			sending.Go(func() { g.moveBinding(ctx, a, n.MAC, done) })
		}
	}
	// This node doesn't know the lease of a guest from another cluster, nor that of one from another plugin if no server has
	// answered the ADD.
	hadNoEntry := a.SourceVM == "" || a.Watched != nil && a.Watched.SourcePod == ""
	lacksLease := hadNoEntry && a.LeasesIPv4() && !own.Lease.Addr.IsValid() && !state.HasAdoptedIPv4(a.Adoption)
	switch {
	case lacksLease && a.OVNAnswersGuest():
		err = errLeaseUnknown // the keeper asks for it
	case lacksLease:
		if cause := g.findMigratedGuestLease(ctx, a); cause != nil { // its messages also announce the guest
			err = fmt.Errorf("%w: %w", errLeaseUnknown, cause)
		}
	}
	sending.Wait()
	for i, n := range pending {
		if errs[i] == nil {
			confirmed = append(confirmed, n.MAC.String())
		} else {
			err = errors.Join(err, fmt.Errorf("announce %s to %s: %w", n.MAC, n.Peer, errs[i]))
		}
	}
	return confirmed, err
}

// peerTimeout is how long the node asks for a guest's peer. After that, the guest asks again by itself.
const peerTimeout = time.Second

// askForPeer repeats the ARP request that OVN has dropped before the port had an address. The reply completes the guest's
// lookup, so the guest needn't wait for its own retry.
func (g *Tracker) askForPeer(ctx context.Context, a state.Attachment, mac net.HardwareAddr, addr, peer netip.Addr) {
	if a.HasVF() || !peer.Is4() {
		return
	}
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), peerTimeout)
	defer cancel()
	if err := g.prober.RepeatRequest(ctx, a, probe.Neighbor{Addr: addr, MAC: mac}, peer); err != nil {
		g.log.Debug("no answer to ARP from a guest's new address", "key", a.Key(), "address", addr, "peer", peer, "err", err)
	}
}
