// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

func TestDecideLease(t *testing.T) {
	const byGuest, byRefusal, bySilence, byConflict = watcher.EndedByGuest, watcher.EndedByRefusal, watcher.EndedBySilence, watcher.EndedByConflict
	var (
		running  = leaseFacts{standing: standing.InForce}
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
		{name: "a silent guest may be paused", lease: overdue, guest: guestSilent, want: askServer},
		{name: "the guest has another address", lease: running, guest: guestLacksIt, want: endUse, why: byGuest},
		{name: "the guest is gone before the expiry", lease: running, guest: guestGone, want: checkLater},
		{name: "the guest is gone after the expiry", lease: overdue, guest: guestGone, want: endUse, why: byGuest},
		{name: "silence after a RELEASE", lease: released, guest: guestSilent, want: checkLater},
		{name: "an unused lease has expired", lease: unused, guest: guestSilent, want: endUse, why: byGuest},
		{name: "the node can't ask the guest", lease: unused, guest: guestUnasked, want: askServer},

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
