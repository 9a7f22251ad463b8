// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// CheckAnswered is dhcp.KeeperConfig.CheckGuest. It applies decideLease to a guest that OVN answers. After a refusal OVN stops
// answering, and the lease lasts for as long as one that OVN has given the guest just before.
func (g *Tracker) CheckAnswered(ctx context.Context, key string, lease dhcp.Lease, renew func(context.Context) error) dhcp.Verdict {
	a, ok := g.attachments.Get(key)
	if !ok {
		return dhcp.Verdict{LossCause: "the attachment is gone"}
	}
	c := &leaseCheck{lease: lease, mac: a.HardwareAddr(), renew: renew, isFirst: g.keeper.Renewals(key).Unanswered == 0}
	if isDue(g.keeper.Now(), lease.Expires) {
		c.leaseFacts = leaseFacts{standing: expired, isLastCall: true}
	}
	if lease.IsRefused() {
		c.ending = watcher.EndedByRefusal
		g.ports.update(key, func(p *guestPort, now time.Time) { c.knowsOffer = now.Before(p.renewals[ownClient].offerOutdated) })
	}
	server := dhcpservers.Server{Segment: a.Segment(), Addr: lease.Server}
	why := g.ports.checkKeptLease(ctx, a, server, c)

	now := g.keeper.Now()
	refusal := g.refusalToRecord(key, c)
	switch {
	case why == watcher.EndedByRefusal && !lease.IsRefused() && refusal.Server.IsValid():
		// The next check comes soon, to look for another host with the address.
		return dhcp.Verdict{Refusal: refusal, Expires: now.Add(podapi.GuestLeaseTime(lease)), NextCheck: now.Add(renewalInterval)}
	case lease.IsRefused() && c.standing == inForce && why != watcher.EndedByConflict:
		return dhcp.Verdict{Refusal: refusal, Expires: lease.Expires, NextCheck: now.Add(refusedInterval)}
	}
	return dhcp.Verdict{LossCause: c.describe(why), NextCheck: g.ports.servers.NextTurn(server, c.mac.String())}
}

// checkKeptLease returns what ends a lease, or "". A routine renewal doesn't depend on the guest, which may have yet to boot.
// Package leasewatch tests the server if such renewals go unanswered.
func (g *guestPorts) checkKeptLease(ctx context.Context, a state.Attachment, server dhcpservers.Server, c *leaseCheck) watcher.Ending {
	if c.standing == expired || c.lease.IsRefused() {
		_, ended := g.checkLease(ctx, a, c)
		return ended.Why
	}
	c.guest = guestSilent
	c.turn = g.takeTurn(server, c)
	switch c.request(ctx, a) {
	case granted:
		g.servers.NoteTakeover(server)
	case refused:
		return watcher.EndedByRefusal
	}
	return ""
}

func (g *Tracker) refusalToRecord(key string, c *leaseCheck) dhcp.Refusal {
	found := c.refusal()
	g.ports.update(key, func(p *guestPort, now time.Time) {
		r := p.renewals[ownClient]
		if !c.lease.IsRefused() {
			r.offers = 0
		}
		r.began = now
		found = r.refusalAfter(c, podnet.Refusal(c.lease.Refusal))
	})
	found.Server = cmp.Or(found.Server, c.lease.Server) // A NAK need not name its server.
	return dhcp.Refusal(found)
}
