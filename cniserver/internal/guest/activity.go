// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// activity is what a guest or station has done since it last got a lease. It only serves reports, and is not stored.
// leaserules.DHCPClient explains the fields.
type activity struct {
	// lease is the latest one that the client has used. It stays when it ends.
	lease                                  dhcp.Lease
	renewals, rebindings, requests, claims leaserules.Series
	wasRebound                             bool
	claimed                                netip.Addr
	lastUse, lastHeld                      time.Time
	// hasStartedOver says that the client has sent a DISCOVER since it last tried to renew.
	hasStartedOver bool
	// isUnicast says that the client's latest request was not broadcast.
	isUnicast bool
}

// activityOf returns the activity of one of the port's clients, whose state is s.
func (p *guestPort) activityOf(now time.Time, client string, s *watcher.State) *activity {
	if p.activities == nil {
		p.activities = map[string]*activity{}
	}
	if p.activities[client] == nil {
		p.forgetOldStations(now)
		p.activities[client] = &activity{}
	}
	c := p.activities[client]
	if s.Confirmed && s.Lease.Addr.IsValid() && (s.Lease.Addr != c.lease.Addr || !s.Lease.Acquired.Equal(c.lease.Acquired)) {
		*c = c.afterGrant(s.Lease, s.Renewal.ByNode)
	}
	if s.Lease.Addr.IsValid() {
		c.lastHeld = now
	}
	return c
}

// afterGrant returns the activity with which a new lease begins. Only the answer to a unicast shows that those work. The answer to
// a broadcast, such as the node's or that of a guest which reboots, leaves the earlier evidence as it is, unless it is the first
// broadcast after renewals in vain.
func (c *activity) afterGrant(lease dhcp.Lease, isByNode bool) activity {
	const fuzz = 5 * time.Second
	next := activity{lease: lease, isUnicast: c.isUnicast}
	if c.isUnicast && !isByNode {
		return next
	}
	if lease.Server == c.lease.Server && lease.Addr == c.lease.Addr {
		next.wasRebound = c.wasRebound
	}
	wasServerAway := c.rebindings.Count > 0
	if c.renewals.Count < 2 || wasServerAway {
		return next
	}
	// A guest's broadcast before T2 may come from a reboot, at any time after the server has returned.
	isLate := !c.lease.Acquired.IsZero() && lease.Acquired.Add(fuzz).After(rebindingTime(watcher.State{Lease: c.lease}))
	next.wasRebound = next.wasRebound || isLate || isByNode
	return next
}

// forgetOldStations forgets removed stations. One that gets no lease is removed between its requests, so it is kept for that long,
// unless the guest makes up too many.
func (p *guestPort) forgetOldStations(now time.Time) {
	clients := p.clients()
	isFull := len(p.activities) > 1+2*p.record.MaxStations()
	maps.DeleteFunc(p.activities, func(client string, c *activity) bool {
		return clients[client] == nil && (isFull || now.Sub(c.requests.Last) > leaserules.LongestRequestPause)
	})
}

// noteActivity records a client's frame before its state follows it. Behind a virtual function, the node may miss the answers.
func (p *guestPort) noteActivity(now time.Time, client string, seen watcher.Sighting) {
	s := p.clients()[client]
	if s == nil || s.Unseen {
		return
	}
	c := p.activityOf(now, client, s)
	switch seen := seen.(type) {
	case watcher.Discover:
		c.hasStartedOver = true
		c.isUnicast = false
		c.requests = c.requests.With(now)
	case watcher.Request:
		c.isUnicast = false
		hasMissedNAK := s.Void && now.Before(s.Renewal.GivenUntil) && !c.hasStartedOver
		if (s.Phase == podnet.StateBound || hasMissedNAK) && seen.Addr == s.Lease.Addr.Addr() {
			c.hasStartedOver = false
			c.renewals = c.renewals.With(now)
		} else {
			c.requests = c.requests.With(now)
		}
	case watcher.Ack, watcher.UnprovenAck:
		c.requests = leaserules.Series{}
	case watcher.Nak:
		c.renewals = leaserules.Series{} // They were answered.
	case watcher.ARP:
		c.noteSender(now, seen.Sender, s)
	}
}

// noteUnicast records that the request which noteActivity has just recorded went to one server. Behind a virtual function, the
// answered request may be a later one.
func (p *guestPort) noteUnicast(client string) {
	if c := p.activities[client]; c != nil && !p.state.Unseen {
		c.isUnicast = true
	}
}

func (c *activity) noteSender(now time.Time, sender netip.Addr, s *watcher.State) {
	switch {
	case !sender.IsGlobalUnicast(), s.Answered:
	case sender == s.Lease.Addr.Addr(), sender == s.Lapsed:
		c.lastUse = now
	default:
		c.claims = c.claims.With(now)
		c.claimed = cmp.Or(c.claimed, sender) // Each change would cost a write.
	}
}

// noteUnansweredCheck records that no server has answered a check in the name of a client, which began at some time.
func (p *guestPort) noteUnansweredCheck(now, began time.Time, client string) {
	if s := p.clients()[client]; s != nil {
		c := p.activityOf(now, client, s)
		c.rebindings = c.rebindings.With(began)
	}
}

// describeClient returns the facts about the guest or a station. s is nil for a station that has been removed.
func (p *guestPort) describeClient(now time.Time, client string, s *watcher.State) leaserules.DHCPClient {
	s = cmp.Or(s, &watcher.State{})
	c := p.activityOf(now, client, s)
	lease := s.Lease
	if !lease.Addr.IsValid() {
		lease = c.lease
	}
	facts := leaserules.DHCPClient{
		Station: client, Standing: standingOf(now, s), HasUsedLease: c.lease.Addr.IsValid() || s.Lapsed.IsValid(),
		History: entryproblem.DHCPHistory{
			Address: cmp.Or(lease.Addr.Addr(), s.Lapsed), Server: cmp.Or(lease.Server, s.Renewal.LapsedServer),
			Granted: lease.Acquired, Expires: latest(lease.Expires, s.Renewal.GivenUntil), Refusal: s.Renewal.Refusal,
		},
		Renewals: c.renewals, Rebindings: c.rebindings, Requests: c.requests, WasRebound: c.wasRebound,
		IsIgnored: s.Renewal.Why == watcher.EndedBySilence, Arrived: p.arrived,
		IsRefused: s.Renewal.Why == watcher.EndedByRefusal, IsAbandoned: s.Renewal.Why == watcher.EndedByGuest,
		LastUse: c.lastUse, IsAudited: p.isAudited,
	}
	if client != ownClient {
		return facts
	}
	if facts.Standing == leaserules.Lost {
		facts.LastHeld = c.lastHeld
	}
	facts.OtherUse = p.otherUse
	facts.HasUsedLease = (facts.HasUsedLease || p.hadLease) && !s.HasAdopted
	if !s.HasAdopted && (p.adoption == nil || !p.adoption.Tracks(c.claimed)) {
		facts.Claimed = c.claimed
		facts.Claims = c.claims
	}
	return facts
}

func standingOf(now time.Time, s *watcher.State) leaserules.LeaseStanding {
	hasLease := s.Confirmed && s.Lease.Addr.IsValid()
	wasGivenBack := s.Renewal.Doubted && s.Renewal.Why == watcher.EndedByGuest
	switch {
	case now.Before(s.Renewal.GivenUntil):
		return leaserules.Leased
	case hasLease && s.Renewal.Pending && isDue(now, s.Lease.Expires):
		return leaserules.Overdue
	case hasLease:
		return leaserules.Leased
	case s.Lapsed.IsValid() && !s.Lease.Addr.IsValid() && !s.HasAdopted && !wasGivenBack:
		return leaserules.Lost
	}
	return leaserules.Unleased
}

// DHCPClients returns the facts about an attachment's guest, and then about its stations. It returns none unless the node follows
// the guest. The times are by the Keeper's clock.
func (g *Tracker) DHCPClients(a state.Attachment) []leaserules.DHCPClient {
	clients := g.ports.describeClients(a.Key())
	if len(clients) == 0 || !clients[0].Claimed.IsValid() {
		return clients
	}
	// Linux answers ARP on an idle NIC for the addresses of its other interfaces.
	ports := state.Ports{Records: g.attachments, LeaseOf: g.leases.Get}
	for _, other := range g.attachments.OtherInterfaces(a) {
		if slices.Contains(ports.Of(other).Sources().Addrs(), clients[0].Claimed) {
			clients[0].Claims = leaserules.Series{}
		}
	}
	return clients
}

func (g *guestPorts) describeClients(key string) (clients []leaserules.DHCPClient) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.ports[key]
	if p == nil || p.awaited {
		return nil
	}
	now := g.now()
	p.forgetOldStations(now)
	states := p.clients()
	for client, s := range states {
		p.activityOf(now, client, s)
	}
	for _, client := range slices.Sorted(maps.Keys(p.activities)) {
		clients = append(clients, p.describeClient(now, client, states[client]))
	}
	return clients
}

// isHarmless reports whether an Event about the guest's own lease is no reason for a warning.
func (p *guestPort) isHarmless(now time.Time, e watcher.Event) bool {
	isKnown := !p.state.Unseen || p.otherUse != ""
	return isKnown && p.describeClient(now, ownClient, &p.state).IsHarmless(now, e.Reason)
}
