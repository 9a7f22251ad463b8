// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
)

// describeClient returns the facts about the guest or a station. s is nil for a station that has been removed.
func (p *guestPort) describeClient(now time.Time, client string, s *watcher.State) leaserules.DHCPClient {
	s = cmp.Or(s, &watcher.State{})
	facts := p.client(now, client).Describe(now, *s)
	facts.Station = client
	facts.Arrived = p.arrived
	facts.IsAudited = p.isAudited
	if client != ownClient || facts.Standing != standing.Lapsed {
		facts.LastHeld = time.Time{}
	}
	if client != ownClient || s.HasAdopted || p.adoption != nil && p.adoption.Tracks(facts.Claimed) {
		facts.Claimed = netip.Addr{}
		facts.Claims = leaserules.Series{}
	}
	if client == ownClient {
		facts.OtherUse = p.otherUse
		facts.HasUsedLease = (facts.HasUsedLease || p.hadLease) && !s.HasAdopted
	}
	return facts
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
	for client := range states {
		p.client(now, client)
	}
	for _, client := range slices.Sorted(maps.Keys(p.leaseClients)) {
		clients = append(clients, p.describeClient(now, client, states[client]))
	}
	return clients
}

// isHarmless reports whether an Event about the guest's own lease is no reason for a warning.
func (p *guestPort) isHarmless(now time.Time, e watcher.Event) bool {
	isKnown := !p.state.Unseen || p.otherUse != ""
	return isKnown && p.describeClient(now, ownClient, &p.state).IsHarmless(now, e.Reason)
}
