// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// activity is what a guest or station has done since it last got a lease. It mostly serves reports, and is not stored.
// leaserules.DHCPClient explains the fields.
type activity struct {
	// used is the latest lease that the client has used. It stays when it ends.
	used                                   dhcp.Lease
	renewals, rebindings, requests, claims leaserules.Series
	wasRebound                             bool
	claimed                                netip.Addr
	lastUse, lastHeld                      time.Time
	// acked is the time of the latest ACK to the client, and ackedUntil the end of its lease.
	acked, ackedUntil time.Time
	// hasStartedOver says that the client has sent a DISCOVER since it last tried to renew.
	hasStartedOver bool
	// isUnicast says that the client's latest request was not broadcast.
	isUnicast bool
}

// noteLease begins a new activity if the client has been granted a lease since the last call.
func (c *activity) noteLease(now time.Time, s watcher.State) {
	if s.Confirmed && s.Lease.Addr.IsValid() && (s.Lease.Addr != c.used.Addr || !s.Lease.Acquired.Equal(c.used.Acquired)) {
		*c = c.afterGrant(s.Lease, s.Renewal.ByNode)
	}
	if s.Lease.Addr.IsValid() {
		c.lastHeld = now
	}
}

// afterGrant returns the activity with which a new lease begins. Only the answer to a unicast shows that those work. The answer to
// a broadcast, such as the node's or that of a guest which reboots, leaves the earlier evidence as it is, unless it is the first
// broadcast after renewals in vain.
func (c *activity) afterGrant(lease dhcp.Lease, isByNode bool) activity {
	const fuzz = 5 * time.Second
	next := activity{used: lease, isUnicast: c.isUnicast}
	if c.isUnicast && !isByNode {
		return next
	}
	if lease.Server == c.used.Server && lease.Addr == c.used.Addr {
		next.wasRebound = c.wasRebound
	}
	wasServerAway := c.rebindings.Count > 0
	if c.renewals.Count < 2 || wasServerAway {
		return next
	}
	// A guest's broadcast before T2 may come from a reboot, at any time after the server has returned.
	isLate := !c.used.Acquired.IsZero() && lease.Acquired.Add(fuzz).After(rebindingTime(watcher.State{Lease: c.used}))
	next.wasRebound = next.wasRebound || isLate || isByNode
	return next
}

// NoteFrame records a client's frame before its state follows it. Behind a virtual function, the node may miss the answers.
func (c *activity) NoteFrame(now time.Time, s watcher.State, seen watcher.Sighting) {
	if s.Unseen {
		return
	}
	c.noteLease(now, s)
	switch seen := seen.(type) {
	case watcher.Discover:
		c.hasStartedOver = true
		c.isUnicast = false
		c.requests = c.requests.With(now)
	case watcher.Request:
		c.isUnicast = false
		hasMissedNAK := StandingOf(now, s) == standing.Rejected && !c.hasStartedOver
		if (s.Phase == podnet.StateBound || hasMissedNAK) && seen.Addr == s.Lease.Addr.Addr() {
			c.hasStartedOver = false
			c.renewals = c.renewals.With(now)
		} else {
			c.requests = c.requests.With(now)
		}
	case watcher.Ack:
		c.requests = leaserules.Series{}
		c.acked, c.ackedUntil = now, seen.Lease.Expires
	case watcher.UnprovenAck:
		c.requests = leaserules.Series{}
	case watcher.Nak:
		c.renewals = leaserules.Series{} // They were answered.
	case watcher.ARP:
		c.noteSender(now, seen.Sender, s)
	}
}

// NoteUnicast records that the request which NoteFrame has just recorded went to one server.
func (c *activity) NoteUnicast() { c.isUnicast = true }

// WasUnicast reports whether the client's latest request went to one server.
func (c *activity) WasUnicast() bool { return c.isUnicast }

// LastAck returns when the client last got an ACK, if OVN answers it.
func (c *activity) LastAck() time.Time { return c.acked }

// LastRequest returns when the client last asked in vain for a new lease.
func (c *activity) LastRequest() time.Time { return c.requests.Last }

func (c *activity) noteSender(now time.Time, sender netip.Addr, s watcher.State) {
	switch {
	case !sender.IsGlobalUnicast(), s.Answered:
	case sender == s.Lease.Addr.Addr(), sender == s.Lapsed:
		c.lastUse = now
	default:
		c.claims = c.claims.With(now)
		c.claimed = cmp.Or(c.claimed, sender) // Each change would cost a write.
	}
}

// Describe returns the facts about a client and its lease, without those about its port.
func (c *activity) Describe(now time.Time, s watcher.State) leaserules.DHCPClient {
	c.noteLease(now, s)
	lease := s.Lease
	if !lease.Addr.IsValid() {
		lease = c.used
	}
	return leaserules.DHCPClient{
		Standing: StandingOf(now, s), HasUsedLease: c.used.Addr.IsValid() || s.Lapsed.IsValid(),
		History: entryproblem.DHCPHistory{
			Address: cmp.Or(lease.Addr.Addr(), s.Lapsed), Server: cmp.Or(lease.Server, s.Renewal.LapsedServer),
			Granted: lease.Acquired, Expires: duetime.Latest(lease.Expires, s.Renewal.GivenUntil), Refusal: s.Renewal.Refusal,
		},
		Renewals: c.renewals, Rebindings: c.rebindings, Requests: c.requests, WasRebound: c.wasRebound,
		IsIgnored: s.Renewal.Why == watcher.EndedBySilence,
		IsRefused: s.Renewal.Why == watcher.EndedByRefusal, IsAbandoned: s.Renewal.Why == watcher.EndedByGuest,
		LastUse: c.lastUse, LastHeld: c.lastHeld, Claimed: c.claimed, Claims: c.claims,
	}
}
