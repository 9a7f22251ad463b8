// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

func TestDecideLease(t *testing.T) {
	const byGuest, byRefusal, bySilence, byConflict = watcher.EndedByGuest, watcher.EndedByRefusal, watcher.EndedBySilence, watcher.EndedByConflict
	var (
		running  = leaseFacts{standing: standing.InForce}
		learned  = leaseFacts{standing: standing.InForce, isLearned: true}
		overdue  = leaseFacts{standing: standing.Overdue, isExpired: true, isLastCall: true}
		released = leaseFacts{standing: standing.Void, needsReply: true}
		rejected = leaseFacts{standing: standing.Rejected}
		lost     = leaseFacts{standing: standing.Lapsed, needsReply: true, isLastCall: true}
		unused   = leaseFacts{standing: standing.Unconfirmed, isExpired: true, needsReply: true, isLastCall: true}

		nobody, rival     = &probe.Presence{Answer: probe.No}, &probe.Presence{Answer: probe.Yes}
		once, twice       = []serverAnswer{unanswered}, []serverAnswer{unanswered, unanswered}
		refusal           = []serverAnswer{refused}
		works, stillWorks = []probe.Answer{probe.Yes}, []probe.Answer{probe.Yes, probe.Yes}
	)
	for _, test := range []struct {
		name      string
		lease     leaseFacts
		earlier   watcher.Ending
		guest     guestAnswer
		turn      dhcpservers.Turn
		otherHost *probe.Presence
		requests  []serverAnswer
		tests     []probe.Answer
		want      leaseStep
		why       watcher.Ending
	}{
		{name: "the guest is asked first", lease: running, want: askGuest},
		{name: "a learned address has no server", lease: learned, guest: guestReplies, want: keepAddress},
		{name: "the guest has left a learned address", lease: learned, guest: guestLacksIt, want: endUse, why: byGuest},
		{name: "a silent guest may be paused", lease: overdue, guest: guestSilent, want: askServer},
		{name: "the guest has another address", lease: running, guest: guestLacksIt, want: endUse, why: byGuest},
		{name: "the guest is gone before the expiry", lease: running, guest: guestGone, want: checkLater},
		{name: "the guest is gone after the expiry", lease: overdue, guest: guestGone, want: endUse, why: byGuest},
		{name: "silence after a RELEASE", lease: released, guest: guestSilent, want: checkLater},
		{name: "an unused lease has expired", lease: unused, guest: guestSilent, want: endUse, why: byGuest},
		{name: "the node can't ask the guest", lease: unused, guest: guestUnasked, want: askServer},

		{name: "after a NAK, the server is asked first", lease: rejected, guest: guestReplies, want: askServer},
		{name: "it grants the address after its NAK", lease: rejected, guest: guestReplies, requests: []serverAnswer{granted}, want: takeLease},
		{name: "it repeats its NAK", lease: rejected, guest: guestReplies, requests: refusal, want: askOtherHosts},
		{name: "another host has a rejected address", lease: rejected, guest: guestReplies, requests: refusal, otherHost: rival, want: endUse, why: byConflict},

		{name: "use after a RELEASE", lease: released, guest: guestReplies, want: askOtherHosts},
		{name: "nobody else has a released address", lease: released, guest: guestReplies, otherHost: nobody, want: askServer},
		{name: "another host has a lost address", lease: lost, guest: guestReplies, otherHost: rival, want: endUse, why: byConflict},
		{name: "another host has a refused address", lease: running, earlier: byRefusal, guest: guestReplies, requests: refusal, otherHost: rival, want: endUse, why: byConflict},
		{name: "a refused address is probed", lease: running, earlier: byRefusal, guest: guestReplies, requests: refusal, want: askOtherHosts},
		{name: "an overdue address is probed", lease: overdue, guest: guestReplies, requests: once, want: askOtherHosts},
		{name: "a waiting client probes nothing", lease: overdue, guest: guestReplies, turn: dhcpservers.Wait, requests: once, want: testServer},

		{name: "the server grants the address", lease: overdue, guest: guestReplies, requests: []serverAnswer{unanswered, granted}, want: takeLease},
		{name: "the server refuses the address", lease: running, guest: guestReplies, requests: refusal, want: endUse, why: byRefusal},
		{name: "a refused lease expires", lease: overdue, earlier: byRefusal, guest: guestReplies, otherHost: nobody, requests: once, want: endUse, why: byRefusal},
		{name: "the given lease outlasts a NAK", lease: rejected, earlier: byRefusal, guest: guestReplies, otherHost: nobody, requests: once, want: testServer},

		{name: "a request is unanswered", lease: running, guest: guestReplies, requests: once, want: testServer},
		{name: "the node can't ask the server", lease: running, guest: guestReplies, requests: []serverAnswer{unfinished}, want: keepAddress},
		{name: "the server is silent", lease: running, guest: guestReplies, requests: once, tests: []probe.Answer{probe.No}, want: keepAddress},
		{name: "one unanswered request ends nothing", lease: overdue, guest: guestReplies, otherHost: nobody, requests: once, tests: works, want: askServer},
		{name: "the server is tested again", lease: running, guest: guestReplies, requests: twice, tests: works, want: testServer},
		{name: "the server has just stopped", lease: running, guest: guestReplies, requests: twice, tests: []probe.Answer{probe.Yes, probe.No}, want: keepAddress},
		{name: "the server ignores the guest", lease: running, guest: guestReplies, requests: twice, tests: stillWorks, want: endUse, why: bySilence},
		{name: "a lost address only awaits a grant", lease: lost, guest: guestReplies, otherHost: nobody, requests: once, tests: works, want: keepAddress},
	} {
		f := test.lease
		f.ending, f.guest, f.turn, f.otherHost, f.requests, f.tests = test.earlier, test.guest, test.turn, test.otherHost, test.requests, test.tests
		f.isGone, f.mayHaveMigrated = new(false), new(false)
		if got, why := decideLease(f); got != test.want || why != test.why {
			t.Errorf("%s: got step %d with the ending %q, want step %d with %q", test.name, got, why, test.want, test.why)
		}
	}
}

func TestHowTheServerIsAsked(t *testing.T) {
	for _, test := range []struct {
		name         string
		check        Check
		isPersistent bool
		onRefusal    dhcpreply.OnRefusal
	}{
		{"a lease in force", Check{leaseFacts: leaseFacts{standing: standing.InForce}}, false, dhcpreply.AskForOffer},
		{"an expired lease", Check{leaseFacts: leaseFacts{standing: standing.Overdue, isExpired: true}}, false, dhcpreply.Insist},
		{"the decisive request", Check{leaseFacts: leaseFacts{standing: standing.Overdue, isExpired: true, tests: []probe.Answer{probe.Yes}}}, true, dhcpreply.Insist},
		{"the offer is known", Check{leaseFacts: leaseFacts{standing: standing.Lapsed}, knowsOffer: true}, false, dhcpreply.GiveUp},
	} {
		var sent context.Context
		test.check.renew = func(ctx context.Context, request leases.GuestRequest) error {
			sent = request.In(ctx)
			return nil
		}
		test.check.request(t.Context(), state.Attachment{})
		if isPersistent, onRefusal := framebudget.From(sent).IsPersistent(), dhcpreply.OnRefusalOf(sent); isPersistent != test.isPersistent || onRefusal != test.onRefusal {
			t.Errorf("%s: got persistent %t and OnRefusal %d, want %t and %d", test.name, isPersistent, onRefusal, test.isPersistent, test.onRefusal)
		}
	}
}

func TestMigrationProtectsAnAddress(t *testing.T) {
	var (
		silent   = leaseFacts{standing: standing.Unconfirmed, needsReply: true, isLastCall: true, guest: guestSilent}
		lacksIt  = leaseFacts{standing: standing.InForce, guest: guestLacksIt}
		paused   = leaseFacts{standing: standing.InForce, guest: guestSilent, requests: []serverAnswer{refused}}
		renewing = leaseFacts{standing: standing.InForce, guest: guestSilent, requests: []serverAnswer{granted}}
		yes, no  = new(true), new(false)
	)
	for _, test := range []struct {
		name                    string
		lease                   leaseFacts
		isGone, mayHaveMigrated *bool
		want                    leaseStep
		why                     watcher.Ending
	}{
		{"a silent guest may have left", silent, nil, nil, checkMigration, ""},
		{"a silent guest migrates", silent, nil, yes, checkLater, ""},
		{"a silent guest doesn't migrate", silent, nil, no, endUse, watcher.EndedByGuest},
		{"a guest has answered for another address", lacksIt, nil, nil, checkPod, ""},
		{"that guest is still here", lacksIt, no, nil, endUse, watcher.EndedByGuest},
		{"a refusal", paused, nil, nil, checkPod, ""},
		{"a refusal for a guest that is here", paused, no, nil, endUse, watcher.EndedByRefusal},
		{"the guest has left during the check", paused, yes, nil, checkMigration, ""},
		{"it has migrated", paused, yes, yes, checkLater, ""},
		{"it has stopped", paused, yes, no, endUse, watcher.EndedByRefusal},
		{"a grant needs no further question", renewing, nil, nil, takeLease, ""},
	} {
		f := test.lease
		f.isGone, f.mayHaveMigrated = test.isGone, test.mayHaveMigrated
		if got, why := decideLease(f); got != test.want || why != test.why {
			t.Errorf("%s: got step %d with the ending %q, want step %d with %q", test.name, got, why, test.want, test.why)
		}
	}
}

func TestWhichChecksNeedATurn(t *testing.T) {
	for name, test := range map[string]struct {
		facts leaseFacts
		want  bool
	}{
		"an address in use":            {leaseFacts{standing: standing.InForce, guest: guestReplies}, true},
		"an unused address":            {leaseFacts{standing: standing.InForce, guest: guestLacksIt}, false},
		"a learned address":            {leaseFacts{standing: standing.InForce, guest: guestReplies, isLearned: true}, false},
		"a refused lease in force":     {leaseFacts{standing: standing.InForce, guest: guestReplies, ending: watcher.EndedByRefusal}, true},
		"a refused lease that expires": {leaseFacts{standing: standing.Overdue, guest: guestReplies, ending: watcher.EndedByRefusal}, false},
		"a refused address, lost":      {leaseFacts{standing: standing.Lapsed, guest: guestReplies, ending: watcher.EndedByRefusal}, true},
	} {
		if got := test.facts.needsTurn(); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

// repliesOf returns the replies by their servers.
func repliesOf(replies ...dhcpreply.Reply) map[netip.Addr]dhcpreply.Reply {
	byServer := map[netip.Addr]dhcpreply.Reply{}
	for _, r := range replies {
		byServer[r.Server] = r
	}
	return byServer
}

func TestDecideAnswer(t *testing.T) {
	own, other := dhcpreply.Reply{Server: ownServer}, dhcpreply.Reply{Server: otherServer}
	for name, test := range map[string]struct {
		exchange exchange
		want     serverAnswer
	}{
		"an ACK":                                 {exchange{server: ownServer, replies: repliesOf(own)}, granted},
		"another server's ACK":                   {exchange{server: ownServer, replies: repliesOf(other)}, granted},
		"a NAK":                                  {exchange{err: dhcp.ErrRefused, server: ownServer, replies: repliesOf(own)}, refused},
		"another server's NAK":                   {exchange{err: dhcp.ErrRefused, server: ownServer, replies: repliesOf(other)}, unanswered},
		"another server's NAK, and OVN answers":  {exchange{err: dhcp.ErrRefused, server: ownServer, replies: repliesOf(other), isAnsweredByOVN: true}, refused},
		"the NAKs of both servers":               {exchange{err: dhcp.ErrRefused, server: ownServer, replies: repliesOf(own, other)}, refused},
		"a NAK that names no server":             {exchange{err: dhcp.ErrRefused, server: ownServer}, refused},
		"a NAK for a lease of an unknown server": {exchange{err: dhcp.ErrRefused, replies: repliesOf(other)}, refused},
		"silence":                                {exchange{err: rawlink.ErrNoAnswer, server: ownServer}, unanswered},
		"an offer, and then silence":             {exchange{err: rawlink.ErrNoAnswer, server: ownServer, replies: repliesOf(own)}, unfinished},
		"only another server's offer":            {exchange{err: rawlink.ErrNoAnswer, server: ownServer, replies: repliesOf(other)}, unanswered},
		"a timeout of the check":                 {exchange{err: context.DeadlineExceeded, server: ownServer, replies: repliesOf(other)}, unfinished},
	} {
		if got := decideAnswer(test.exchange); got != test.want {
			t.Errorf("%s: got the answer %d, want %d", name, got, test.want)
		}
	}
}

func TestDecideRefused(t *testing.T) {
	m := bound()
	now := m.now.Add(30 * time.Minute)
	refusal := dhcp.Refusal{Server: otherServer, Offered: offered}
	lease := m.Lease
	serverless, wasRefused := lease, lease
	serverless.Server = netip.Addr{}
	wasRefused.Refusal = refusal
	endsSoon := wasRefused
	endsSoon.Expires = now.Add(time.Second)
	expired := lease
	expired.Acquired, expired.Expires = now.Add(-time.Hour), now
	given, soon := now.Add(podapi.GuestLeaseTime(lease)), now.Add(renewalInterval)
	for name, test := range map[string]struct {
		facts answeredFacts
		want  dhcp.Verdict
	}{
		"no refusal":                   {facts: answeredFacts{lease, standing.InForce, "", dhcp.Refusal{}}},
		"the server ignores the guest": {facts: answeredFacts{lease, standing.Overdue, watcher.EndedBySilence, dhcp.Refusal{}}},
		"the first refusal": {
			answeredFacts{lease, standing.InForce, watcher.EndedByRefusal, refusal},
			dhcp.Verdict{Refusal: refusal, Expires: lease.Expires, NextCheck: soon},
		},
		"the first refusal of an expired lease": {
			answeredFacts{expired, standing.Overdue, watcher.EndedByRefusal, refusal},
			dhcp.Verdict{Refusal: refusal, Expires: given, NextCheck: soon},
		},
		"a NAK that names no server": {
			answeredFacts{lease, standing.InForce, watcher.EndedByRefusal, dhcp.Refusal{}},
			dhcp.Verdict{Refusal: dhcp.Refusal{Server: ownServer}, Expires: lease.Expires, NextCheck: soon},
		},
		"no server is known": {facts: answeredFacts{serverless, standing.InForce, watcher.EndedByRefusal, dhcp.Refusal{}}},
		"a further refusal doesn't prolong the lease": {
			answeredFacts{wasRefused, standing.InForce, watcher.EndedByRefusal, refusal},
			dhcp.Verdict{Refusal: refusal, Expires: lease.Expires, NextCheck: now.Add(refusedInterval)},
		},
		"a check comes at the expiry": {
			answeredFacts{endsSoon, standing.InForce, "", refusal},
			dhcp.Verdict{Refusal: refusal, Expires: endsSoon.Expires, NextCheck: endsSoon.Expires},
		},
		"another host has the refused address": {facts: answeredFacts{wasRefused, standing.InForce, watcher.EndedByConflict, refusal}},
		"the refused lease has expired":        {facts: answeredFacts{wasRefused, standing.Overdue, watcher.EndedByRefusal, refusal}},
	} {
		got, isKept := decideRefused(now, test.facts)
		if got != test.want || isKept != (test.want != dhcp.Verdict{}) {
			t.Errorf("%s: got %+v and %t, want %+v", name, got, isKept, test.want)
		}
	}
}

func TestWhenTheGuestHasToReply(t *testing.T) {
	rejected := bound().after(watcher.Nak{Addr: leased})
	for name, test := range map[string]struct {
		at                     moment
		attempts               int
		hasStartedOver         bool
		needsReply, isLastCall bool
	}{
		"a lease in force":                  {at: bound()},
		"a third check of a lease in force": {at: bound(), attempts: 2},
		"an expired lease":                  {at: bound().plus(time.Hour), isLastCall: true},
		"a lease that is unused":            {at: probed(), needsReply: true},
		"a guest that has left the address": {at: bound().after(watcher.RenewalEnded{Why: watcher.EndedByGuest}), needsReply: true},
		"a DISCOVER":                        {at: bound().after(watcher.Discover{}), attempts: 1, needsReply: true},
		"the third check after a DISCOVER":  {at: bound().after(watcher.Discover{}), attempts: 2, needsReply: true, isLastCall: true},
		"a RELEASE leaves a full minute":    {at: bound().after(watcher.Release{Addr: leased}), attempts: 2, needsReply: true},
		"a renewal after a RELEASE":         {at: renewedAfterRelease(), attempts: 2, needsReply: true, isLastCall: true},
		"a NAK that the guest has missed":   {at: rejected},
		"a NAK that the guest has heard":    {at: rejected, hasStartedOver: true, needsReply: true},
	} {
		got := factsOf(test.at.now, test.at.State, test.attempts, test.hasStartedOver)
		if got.needsReply != test.needsReply || got.isLastCall != test.isLastCall {
			t.Errorf("%s: got needsReply %t and isLastCall %t", name, got.needsReply, got.isLastCall)
		}
	}
}
