// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leaserules

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// DHCPClient is what a node has observed of a pod, guest or station that has a lease, or may want one.
type DHCPClient struct {
	// Station is the MAC address of a station, and empty for the attachment's own client.
	Station string
	// History describes the latest lease. Its Since has no meaning.
	History  entryproblem.DHCPHistory
	Standing standing.Standing
	// HasUsedLease is false if the client has never had a lease, even before the VM's restart, or only an ADD has held one for it.
	HasUsedLease bool

	// Renewals are the client's own unanswered requests to extend the lease. Rebindings are those, also the node's, that any server
	// could have answered. Requests are those for a new lease.
	Renewals, Rebindings, Requests Series
	// WasRebound says that the last renewal has failed by unicast, and has then worked by broadcast.
	WasRebound bool
	// IsRefused says that the server refuses the address, and IsIgnored that it answers others, but not this client.
	IsRefused, IsIgnored bool
	// IsAbandoned says that the guest has stopped using its address.
	IsAbandoned bool
	// Arrived is when the guest has migrated to this daemon, or the zero Time.
	Arrived time.Time
	// LastUse is when a guest last sent ARP from the lease's address.
	LastUse time.Time
	// LastHeld is about when a guest has lost the address, if this daemon has seen that. It is set only with the standing Lapsed.
	LastHeld time.Time
	// Claims is its ARP from Claimed, an address that port security doesn't allow.
	Claimed netip.Addr
	Claims  Series
	// OtherUse says how the interface works without the lease, as OtherUses does.
	OtherUse  string
	IsAudited bool
}

// WithGuest completes the facts about a lease that a Keeper renews with those from the guest's port, which are zero for a pod.
func (c DHCPClient) WithGuest(guest DHCPClient) DHCPClient {
	if c.Standing != standing.None {
		c.Arrived = guest.Arrived
		return c
	}
	// No lease is known, so only a guest's own requests show that one is missing. The port may still know the lease with which the
	// guest has migrated here, which doesn't count.
	guest.Standing = c.Standing
	guest.History = entryproblem.DHCPHistory{}
	return guest
}

// Series describes the repetitions of a message.
type Series struct {
	Count       int
	Since, Last time.Time
}

// With returns the series with one more message. Messages within a second count as one, since one short fault can lose them all.
func (s Series) With(now time.Time) Series {
	switch {
	case s.Count == 0:
		return Series{Count: 1, Since: now, Last: now}
	case now.Sub(s.Last) < time.Second:
		return s
	}
	return Series{Count: s.Count + 1, Since: s.Since, Last: now}
}

// unanswered counts the requests of a series whose answer can't still be on its way.
func (s Series) unanswered(now time.Time) int {
	const answerTime = 2 * time.Second
	if s.Count > 0 && now.Sub(s.Last) < answerTime {
		return s.Count - 1
	}
	return s.Count
}

// wantsLease reports whether a guest has tried to get, keep or use a lease since its last one was granted.
func (c DHCPClient) wantsLease() bool {
	usesLostAddress := c.Standing == standing.Lapsed && c.LastUse.After(c.History.Expires)
	return c.Requests.Count+c.Renewals.Count > 0 || usesLostAddress
}

// hasMovedOn reports whether a guest works in another way, and has long neither asked for a lease nor used its address. It
// configures IPv6 unasked, so that is no such way. After a loss, a quiet guest first gets the time to show that it misses the address.
func (c DHCPClient) hasMovedOn(now time.Time) bool {
	signs := []time.Time{c.Requests.Last, c.Renewals.Last, c.LastUse, c.LastHeld}
	isRecent := func(t time.Time) bool { return now.Sub(t) <= LongestRequestPause }
	return c.OtherUse != "" && c.OtherUse != UseOfIPv6 && !slices.ContainsFunc(signs, isRecent)
}

// Resumed adds what a daemon that has followed a client since some time can know only from the problems that its predecessor has
// recorded. Otherwise a restart or migration would end a problem until the client has asked again, which can take hours.
func (c DHCPClient) Resumed(started time.Time, recorded []entryproblem.Problem) DHCPClient {
	for _, p := range recorded {
		if c.isSubjectOf(p) && p.DHCP.Since.Before(started) {
			c.resume(started, p)
		}
	}
	return c
}

func (c *DHCPClient) resume(started time.Time, p entryproblem.Problem) {
	if p.Reason == podevent.DHCPLeaseLost && !c.History.Address.IsValid() {
		c.Standing = standing.Lapsed
	}
	if c.History.Granted.IsZero() && !c.hasAddress() {
		refusal := cmp.Or(c.History.Refusal, p.DHCP.Refusal)
		c.History = p.DHCP
		c.History.Refusal = refusal
	}
	c.History.Granted = cmp.Or(c.History.Granted, p.DHCP.Granted)
	c.History.ServerTest = p.DHCP.ServerTest
	var series *Series
	switch {
	case p.Reason == podevent.DHCPRenewalUnanswered:
		series = &c.Renewals
		if !p.Advisory && !p.DHCP.ServerTest.IsSilent() { // Only unanswered broadcasts can have made the problem a risk.
			c.Rebindings.Count = max(c.Rebindings.Count, renewalsInVain)
		}
	case c.isIgnoredAccordingTo(p):
		series = &c.Renewals
		c.IsIgnored = true
	case p.Reason == podevent.DHCPNoLease && !p.Advisory, p.Reason == podevent.DHCPLeaseLost && !p.Advisory && c.Standing == standing.Lapsed:
		series = &c.Requests
	case p.Reason == podevent.PortSecurityDropped && !p.Advisory && c.OtherUse != adoptedUse:
		series = &c.Claims
		c.Claimed = p.Fact.Address
	default:
		return
	}
	*series = Series{Count: series.Count + requestsInVain + 1, Since: p.DHCP.Since, Last: cmp.Or(series.Last, started)}
}

// hasAddress reports whether the client has taken a lease, and may rely on its address.
func (c DHCPClient) hasAddress() bool {
	return c.Standing == standing.InForce || c.Standing == standing.Rejected || c.Standing == standing.Overdue
}

// HasRenewalRisk reports whether recorded problems take the unanswered renewals of the client's present lease for a risk.
func (c DHCPClient) HasRenewalRisk(recorded []entryproblem.Problem) bool {
	return slices.ContainsFunc(recorded, func(p entryproblem.Problem) bool {
		return p.Reason == podevent.DHCPRenewalUnanswered && !p.Advisory && c.isSubjectOf(p)
	})
}

// WasIgnored reports whether recorded problems say that the server ignores the requests for the client's present lease.
func (c DHCPClient) WasIgnored(recorded []entryproblem.Problem) bool {
	return slices.ContainsFunc(recorded, func(p entryproblem.Problem) bool { return c.isIgnoredAccordingTo(p) && c.isSubjectOf(p) })
}

func (c DHCPClient) isIgnoredAccordingTo(p entryproblem.Problem) bool {
	return p.Reason == podevent.DHCPRenewalEnded && p.DHCP.ServerTest == entryproblem.ServerAnswers && !c.IsRefused
}

// isSubjectOf reports whether a problem is about this client, which has not been granted a lease since.
func (c DHCPClient) isSubjectOf(p entryproblem.Problem) bool {
	const rounding = 2 * time.Second
	isSameClient := IsAboutDHCPClient(p) && p.Fact.MAC == c.Station && p.DHCP.Address.Is6() == c.History.Address.Is6()
	hasOtherAddress := c.hasAddress() && c.History.Address != p.DHCP.Address
	return isSameClient && !hasOtherAddress && c.History.Granted.Sub(p.DHCP.Granted) < rounding
}

// IsAboutDHCPClient reports whether a problem is a result of LeaseProblems.
func IsAboutDHCPClient(p entryproblem.Problem) bool { return !p.DHCP.Since.IsZero() }
