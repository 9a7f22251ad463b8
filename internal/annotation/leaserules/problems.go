// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package leaserules decides which problems a node records for its DHCP clients.
package leaserules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// renewalsInVain is how many unanswered renewals are more than a lost packet.
	renewalsInVain = 2
	// A guest asks in vain if it has sent requestsInVain requests, and has had no lease for patience.
	requestsInVain = 3
	patience       = 30 * time.Second
	// LongestRequestPause is longer than the up to 450 seconds for which dhclient rests after a failed attempt.
	LongestRequestPause = 8 * time.Minute
	// longestClaimPause is the silence after which a guest may have removed an address.
	longestClaimPause = time.Hour
)

// LeaseProblems returns the problems that a node records for the DHCP clients of an attachment. Of several with one reason, it
// returns the first of the worst. The messages have no counts or times, since each change costs a write.
func LeaseProblems(now time.Time, nadKey string, clients []DHCPClient) (problems []entryproblem.Problem) {
	for _, c := range clients {
		for _, p := range slices.Concat(c.leaseProblem(now), c.claimProblem(now)) {
			p.Fact.Attachment = nadKey
			i := slices.IndexFunc(problems, func(other entryproblem.Problem) bool { return other.Reason == p.Reason })
			switch {
			case i < 0:
				problems = append(problems, p)
			case problems[i].Advisory && !p.Advisory:
				problems[i] = p
			}
		}
	}
	return problems
}

// NeedsServerTest reports whether the client's problem or its cause depends on History.ServerTest.
func (c DHCPClient) NeedsServerTest(now time.Time) bool {
	isMissed := c.asksInVain(now) && !c.hasMovedOn(now) && (c.Standing == standing.Lapsed || !c.doesWithoutLease(now))
	return c.History.Server.Is4() && !c.IsRefused && (c.renewsInVain(now) || isMissed || c.IsIgnored || c.Standing == standing.Overdue)
}

func (c DHCPClient) leaseProblem(now time.Time) []entryproblem.Problem {
	h := c.History
	switch {
	case c.Standing == standing.Lapsed:
		return c.lossProblem(now)
	case c.asksInVain(now) && !c.doesWithoutLease(now):
		return c.problem(podevent.DHCPNoLease, c.Requests.Since, "the guest has asked for a lease repeatedly, and has got none")
	case c.hasAddress() && c.IsRefused:
		return c.problem(podevent.DHCPRenewalEnded, now, "the DHCP server refuses to renew the lease of %s%s: the guest keeps the address only until the lease ends",
			h.Address, DescribeOffer(h.Refusal))
	case c.hasAddress() && c.IsIgnored:
		return c.problem(podevent.DHCPRenewalEnded, now, "the DHCP server answers others, but not the requests to renew %s: the address ends with the lease", h.Address)
	case c.Standing == standing.Overdue:
		return c.problem(podevent.DHCPLeaseOverdue, h.Expires, overdueMessage, h.Address)
	case c.hasAddress() && c.renewsInVain(now):
		return c.renewalProblem()
	case !c.hasAddress() && c.asksInVain(now):
		why := cmp.Or(c.OtherUse, "it has stopped asking, or uses another address")
		return asAdvice(c.problem(podevent.DHCPNoLease, c.Requests.Since, "the guest has asked for a lease in vain, but %s", why))
	}
	return nil
}

const overdueMessage = "the lease of %s has ended, and no DHCP server has renewed it: the guest keeps the address while the node asks"

// DescribeOffer continues a sentence about a server's refusal.
func DescribeOffer(r podnet.Refusal) string {
	if !r.Offered.IsValid() {
		return ""
	}
	return fmt.Sprintf(", and offers %s instead", r.Offered)
}

// RebindsInVain reports whether several of the client's broadcasts are unanswered.
func (c DHCPClient) RebindsInVain() bool { return c.Rebindings.Count >= renewalsInVain }

func (c DHCPClient) renewsInVain(now time.Time) bool {
	return max(c.Renewals.unanswered(now), c.Rebindings.Count) >= renewalsInVain
}

// asksInVain is false for a guest that goes on using its lease. It may run a second DHCP client, or monitor the server.
func (c DHCPClient) asksInVain(now time.Time) bool {
	usesLease := c.hasAddress() && c.LastUse.After(c.Requests.Since)
	return c.Requests.unanswered(now) >= requestsInVain && now.Sub(c.Requests.Since) >= patience && !usesLease
}

// doesWithoutLease reports whether nothing shows that a guest misses the lease for which it has asked. Firmware and default
// configurations ask on every NIC.
func (c DHCPClient) doesWithoutLease(now time.Time) bool {
	if c.IsAudited && c.Claims.Last.After(c.Requests.Since) || c.hasMovedOn(now) {
		return true
	}
	return !c.HasUsedLease && (c.OtherUse != "" || now.Sub(c.Requests.Last) > LongestRequestPause)
}

func (c DHCPClient) lossProblem(now time.Time) []entryproblem.Problem {
	h := c.History
	since := now
	if !h.Expires.IsZero() && h.Expires.Before(now) {
		since = h.Expires
	}
	var excuse string
	switch {
	case c.IsAudited && (c.LastUse.After(since) || c.Claims.Last.After(since)):
		excuse = auditedUse
	case h.Address.Is6(), c.hasMovedOn(now):
		excuse = c.OtherUse
	case c.wantsLease():
	case c.IsAbandoned:
		excuse = cmp.Or(c.OtherUse, "the guest had stopped using the address")
	}
	switch {
	case excuse != "":
		return asAdvice(c.problem(podevent.DHCPLeaseLost, since, "the lease of %s has ended, but %s", h.Address, excuse))
	case h.Address.IsValid():
		return c.problem(podevent.DHCPLeaseLost, since, "the lease is lost, and no DHCP server has granted a new one; its address was %s", h.Address)
	}
	return nil // The entry's state says all that is known.
}

// renewalProblem tells a risk from a site whose firewall passes only the broadcasts with which clients rebind.
func (c DHCPClient) renewalProblem() []entryproblem.Problem {
	since := cmp.Or(c.Renewals.Since, c.Rebindings.Since)
	message := fmt.Sprintf("the requests to renew the lease of %s get no answer", c.History.Address)
	switch {
	case c.RebindsInVain(), c.History.ServerTest.IsSilent(), c.History.Address.Is6() && !c.WasRebound:
		return c.problem(podevent.DHCPRenewalUnanswered, since, "%s", message)
	case c.WasRebound:
		return nil // A note would cost two writes for each lease and term.
	}
	return asAdvice(c.problem(podevent.DHCPRenewalUnanswered, since, "%s, but rebinding by broadcast may still succeed", message))
}

// claimProblem is about a guest whose only IPv4 address is one that it may not use. It is cut off even while it sends nothing.
func (c DHCPClient) claimProblem(now time.Time) []entryproblem.Problem {
	hasTurnedToDHCP := c.Requests.Last.Sub(c.Claims.Last) > LongestRequestPause
	isCurrent := !hasTurnedToDHCP && now.Sub(c.Claims.Last) < longestClaimPause
	if c.hasAddress() || c.IsAudited || !isCurrent || now.Sub(c.Claims.Since) < patience {
		return nil
	}
	problems := c.problem(podevent.PortSecurityDropped, c.Claims.Since,
		"the guest uses %s, which is neither leased nor granted to it, and no other IPv4 address: its packets are dropped", c.Claimed)
	problems[0].Fact.Address = c.Claimed
	// A guest that needs an answer repeats its ARP. It configures IPv6 unasked, so that is no sign that it works.
	problems[0].Advisory = c.Claims.Count < 2 || c.OtherUse != "" && c.OtherUse != UseOfIPv6
	return problems
}

// problem returns a list with one problem of the client.
func (c DHCPClient) problem(reason string, since time.Time, format string, args ...any) []entryproblem.Problem {
	p := entryproblem.Problem{Reason: reason, Message: fmt.Sprintf(format, args...), DHCP: c.History}
	p.Fact = podevent.Fact{Address: c.History.Address, MAC: c.Station}
	p.DHCP.Since = since
	if c.Station != "" {
		p.Message = fmt.Sprintf("nested DHCP client %s: %s", c.Station, p.Message)
	}
	return []entryproblem.Problem{p}
}

func asAdvice(problems []entryproblem.Problem) []entryproblem.Problem {
	for i := range problems {
		problems[i].Advisory = true
	}
	return problems
}

// IsHarmless reports whether an Event with this reason only says that a guest lacks a lease which it doesn't need.
func (c DHCPClient) IsHarmless(now time.Time, reason string) bool {
	switch reason {
	case podevent.PortSecurityOpen, podevent.DHCPProbeExpired:
		isCutOff := c.Claims.Count > 0 && !c.IsAudited
		return !isCutOff && (c.Requests.unanswered(now) < requestsInVain || c.doesWithoutLease(now))
	case podevent.DHCPLeaseLost:
		return c.IsAbandoned && c.OtherUse != "" && !c.wantsLease()
	}
	return false
}
