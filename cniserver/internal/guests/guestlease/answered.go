// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// RunAnswered applies decideLease and decideRefused to a lease that the Keeper holds for a guest that OVN answers.
// withClient lends the guest's Client, if it has one.
func (k Checker) RunAnswered(ctx context.Context, a state.Attachment, lease dhcp.Lease, isFirst bool, renew func(context.Context) error,
	withClient func(func(*Client, time.Time))) dhcp.Verdict {
	if lease.IsRefused() { // OVN goes on answering while the controller is down.
		withClient(func(client *Client, _ time.Time) { lease.Expires = duetime.Latest(lease.Expires, client.ackedUntil) })
	}
	c := &Check{lease: lease, mac: a.HardwareAddr(), isFirst: isFirst, recorded: podnet.Refusal(lease.Refusal)}
	c.leaseFacts = factsOf(k.Now(), stateOfKeeperLease(lease), 0, false)
	if c.standing == standing.InForce && !lease.IsRefused() && k.IsGuestGone(a) && k.MayHaveMigrated(ctx, a, lease) {
		// The target of the migration would not learn of a renewal, and so would end the address too early.
		if k.Now().Before(lease.Rebind) {
			return dhcp.Verdict{NextCheck: lease.Rebind}
		}
		return dhcp.Verdict{NextCheck: lease.Expires}
	}
	c.server = dhcpservers.Server{Segment: a.Segment(), Addr: lease.Server}
	c.renew = func(ctx context.Context, request leases.GuestRequest) error { return renew(request.In(ctx)) }
	if lease.IsRefused() {
		c.ending = watcher.EndedByRefusal
		withClient(func(client *Client, now time.Time) { c.knowsOffer = now.Before(client.offerOutdated) })
	}
	if c.standing == standing.Overdue { // A guest that answers only for an earlier address has not taken this one.
		withClient(func(client *Client, _ time.Time) { c.others = client.refusedOtherThan(lease.Addr.Addr()) })
	}
	why := k.checkKeptLease(ctx, a, c)

	now := k.Now()
	refusal := dhcp.Refusal(c.refusal())
	withClient(func(client *Client, now time.Time) {
		if !lease.IsRefused() {
			client.offers = 0
		}
		if why == watcher.EndedByRefusal {
			client.noteRefused(lease.Addr.Addr())
		}
		client.began = now
		refusal = dhcp.Refusal(client.refusalAfter(c))
	})
	if verdict, isKept := decideRefused(now, answeredFacts{lease: lease, standing: c.standing, why: why, refusal: refusal}); isKept {
		return verdict
	}
	return dhcp.Verdict{LossCause: c.describe(why), NextCheck: k.Servers.NextTurn(c.server, c.mac.String())}
}

func (c *Client) noteRefused(addr netip.Addr) {
	const most = 4
	c.refused = append(c.refusedOtherThan(addr), addr)
	c.refused = c.refused[max(0, len(c.refused)-most):]
}

func (c *Client) refusedOtherThan(addr netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(c.refused), func(other netip.Addr) bool { return other == addr })
}

// checkKeptLease returns what ends a lease, or "". A routine renewal doesn't depend on the guest, which may have yet to boot.
// Package leasewatch tests the server if such renewals go unanswered.
func (k Checker) checkKeptLease(ctx context.Context, a state.Attachment, c *Check) watcher.Ending {
	if c.standing == standing.Overdue || c.lease.IsRefused() {
		_, ended := k.checkLease(ctx, a, c)
		return ended.Why
	}
	c.guest = guestSilent
	c.turn = k.takeTurn(c)
	switch k.askServer(ctx, a, c) {
	case granted:
		k.Servers.NoteTakeover(c.server)
	case refused:
		return watcher.EndedByRefusal
	}
	return ""
}
