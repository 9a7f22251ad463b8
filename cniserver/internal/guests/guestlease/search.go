// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// A client may have got another lease while no daemon watched it. Unless it still has the port's address, the node asks which address
// the servers have for it, and requests that if the client answers ARP for it. The DISCOVER names no address, so the client's own
// claims can't make a server lease it one.

const (
	// longestSearch is how long the node goes on asking about a client that claims no other address.
	longestSearch = time.Hour
	// longestSearchAfterClaim is how long it goes on once the client has claimed another address. That client is cut off, so the
	// search has to outlast an outage of the server.
	longestSearchAfterClaim = 24 * time.Hour
	// mostOffers limits the probes that other hosts can cause by posing as servers.
	mostOffers = 4
)

// Search looks for a lease that a client has got unseen. It does no I/O, and the zero value looks for nothing.
type Search struct {
	// end is when the node gives up, or the zero Time if it knows the client's lease.
	end time.Time
	// earliest is when the next attempt may begin.
	earliest time.Time
	attempts int
	// hasClaim says that the client has sent ARP from an address that its port doesn't know.
	hasClaim bool
	// offers maps the addresses that the servers have offered to those servers.
	offers map[netip.Addr]netip.Addr
	// cancel ends the attempt that is under way, and is nil if there is none.
	cancel context.CancelFunc
}

// Attempt has the question of one attempt of a Search, and its answers.
type Attempt struct {
	mac net.HardwareAddr
	// known is the port's lease, or what is left of it. hasAddress says that the port has its address.
	known                dhcp.Lease
	hasAddress, hasClaim bool
	offers               map[netip.Addr]netip.Addr
	// isFinal says that there is nothing more to find out.
	isFinal bool
	found   dhcp.Lease
}

// Open begins the search. The client may still be in its exchange, or be probing for the address.
func (s *Search) Open(now time.Time) {
	s.close()
	s.end = now.Add(longestSearch)
	s.earliest = now.Add(OwnClientTime)
}

func (s *Search) close() {
	s.interrupt()
	*s = Search{cancel: s.cancel}
}

func (s *Search) interrupt() {
	if s.cancel != nil {
		s.cancel()
	}
}

// NoteFrame records a client's frame before its state follows it.
func (s *Search) NoteFrame(now time.Time, port watcher.State, seen watcher.Sighting) {
	if s.end.IsZero() {
		return
	}
	switch seen := seen.(type) {
	case watcher.Ack, watcher.UnprovenAck:
		s.close()
	case watcher.Discover, watcher.Request:
		s.postpone(now.Add(OwnClientTime))
	case watcher.ARP:
		switch {
		case seen.Sender.IsUnspecified():
			s.postpone(now.Add(SettleTime))
		case seen.Sender == port.Lease.Addr.Addr(), seen.Sender == port.Lapsed:
			// This proves nothing, because it may be the node's own announcement.
		case !s.hasClaim:
			s.hasClaim = true
			s.end = now.Add(longestSearchAfterClaim)
			s.attempts = 0
			s.earliest = duetime.Earliest(s.earliest, now.Add(OwnClientTime))
		}
	}
}

// postpone keeps the node's probes from a client that would take them for a conflict.
func (s *Search) postpone(until time.Time) {
	s.interrupt()
	s.earliest = duetime.Latest(s.earliest, until)
}

// Due returns when the next attempt is to begin, or the zero Time.
func (s *Search) Due(port watcher.State) time.Time {
	leavesItToOthers := port.Answered || port.StaticOnly || port.Chooses || port.Unseen || port.Second.Addr.IsValid()
	needsNoLease := port.Absent || port.HasAdopted && !port.Lease.Addr.IsValid()
	if s.cancel != nil || leavesItToOthers || needsNoLease || s.earliest.After(s.end) {
		return time.Time{}
	}
	return s.earliest
}

// Begin passes a new Attempt to start, which has to run it in the background. identity is that of the ADD's lease.
func (s *Search) Begin(mac net.HardwareAddr, port watcher.State, identity string, start func(*Attempt) context.CancelFunc) {
	t := &Attempt{mac: mac, known: port.Lease, hasAddress: port.Lease.Addr.IsValid(), hasClaim: s.hasClaim}
	if !t.hasAddress {
		t.known = lapsedLease(port)
	}
	t.known.GuestIdentity = cmp.Or(t.known.GuestIdentity, identity)
	if !s.hasClaim {
		t.offers = s.offers // A paused guest costs the servers nothing more.
	}
	s.cancel = start(t)
}

// Finish sets the time of the next attempt, and returns the event for the client's state, or nil.
func (s *Search) Finish(now time.Time, t *Attempt) watcher.Sighting {
	s.cancel = nil
	switch {
	case s.end.IsZero():
		return nil
	case t.found.Addr.IsValid():
		s.close()
		return watcher.Ack{Lease: t.found}
	case t.isFinal:
		s.close()
		return nil
	}
	s.offers = t.offers
	s.earliest = duetime.Latest(s.earliest, now.Add(backoff.Delay(renewalInterval, refusedInterval, s.attempts)))
	s.attempts++
	return nil
}

// Search asks the questions of an Attempt.
func (k Checker) Search(ctx context.Context, a state.Attachment, t *Attempt) {
	ctx = a.WithFrameBudget(ctx)
	if k.IsGuestGone(a) {
		return
	}
	if t.hasAddress {
		has, err := k.findGuestAddress(ctx, a, t.known.Addr.Addr())
		t.isFinal = has.IsValid()
		if t.isFinal || err != nil {
			return
		}
	}
	if len(t.offers) == 0 {
		t.offers = k.askForOffers(ctx, a, t)
	}
	if len(t.offers) == 0 {
		return
	}
	others := slices.DeleteFunc(slices.Collect(maps.Keys(t.offers)), func(addr netip.Addr) bool { return addr == t.known.Addr.Addr() })
	addr, err := k.findGuestAddress(ctx, a, others...)
	if !addr.IsValid() {
		t.isFinal = err == nil && (t.hasClaim || len(others) == 0)
		return
	}
	wanted := dhcp.Lease{Addr: netip.PrefixFrom(addr, addr.BitLen()), Server: t.offers[addr], GuestIdentity: t.known.GuestIdentity}
	request := leases.GuestRequest{MAC: t.mac, Lease: wanted, Regain: dhcp.RegainInUse, OnRefusal: dhcpreply.GiveUp}
	if lease, err := k.RenewLease(ctx, a, request); err == nil {
		t.found = lease
	}
}

// findGuestAddress returns one of some addresses for which a guest answers ARP, or the zero Addr.
func (k Checker) findGuestAddress(ctx context.Context, a state.Attachment, addrs ...netip.Addr) (netip.Addr, error) {
	answers, err := k.AskGuest(ctx, probe.GuestQuestion{Path: probe.To(a), Addrs: addrs, Policy: neigh.GuestStations})
	for _, addr := range addrs {
		if answers[addr] == probe.Yes {
			return addr, nil
		}
	}
	return netip.Addr{}, err
}

// askForOffers returns the offered addresses, each with its server.
func (k Checker) askForOffers(ctx context.Context, a state.Attachment, t *Attempt) map[netip.Addr]netip.Addr {
	if k.Servers.TakeTurn(dhcpservers.Server{Segment: a.Segment(), Addr: t.known.Server}, t.mac.String()) == dhcpservers.Wait {
		return nil
	}
	offers := map[netip.Addr]netip.Addr{}
	ctx = dhcpreply.Observe(ctx, func(r dhcpreply.Reply) {
		if r.Addr.IsValid() && len(offers) < mostOffers {
			offers[r.Addr] = r.Server
		}
	})
	withoutAddress := dhcp.Lease{GuestIdentity: t.known.GuestIdentity, ClientID: t.known.ClientID, HostName: t.known.HostName}
	_, _ = k.RenewLease(ctx, a, leases.GuestRequest{MAC: t.mac, Lease: withoutAddress}) // After an error there are no offers.
	return offers
}
