// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestFrameOutdatesRunningCheck(t *testing.T) {
	first := afterADD(func(*dhcp.Lease) {})
	bound := first.after(watcher.Ack{Lease: first.grant()})
	for name, test := range map[string]struct {
		meanwhile, result watcher.Sighting
		isApplied         bool
	}{
		"kept after an ARP":       {watcher.ARP{Sender: leased}, watcher.Kept{}, true},
		"kept after a RELEASE":    {watcher.Release{Addr: leased}, watcher.Kept{}, false},
		"kept after a NAK":        {watcher.Nak{Addr: leased}, watcher.Kept{}, false},
		"renewed after a RELEASE": {watcher.Release{Addr: leased}, watcher.Renewed{Lease: bound.grant()}, true},
		"renewed after a DECLINE": {watcher.Decline{Addr: leased}, watcher.Renewed{Lease: bound.grant()}, false},
	} {
		m := bound
		var client Client
		var check *Check
		client.Follow(m.now, &m.State)
		client.Begin(m.now, m.State, nil, func(c *Check) context.CancelFunc {
			check = c
			return func() {}
		})
		m = m.after(test.meanwhile)
		client.Follow(m.now, &m.State)
		if got := client.Finish(m.now, &m.State, check, test.result); (got != nil) != test.isApplied {
			t.Errorf("%s: got the event %#v, want one: %t", name, got, test.isApplied)
		}
	}
}

// runCheck begins a check, lets it end with some answers of the server, and returns it.
func runCheck(client *Client, m moment, requests ...serverAnswer) (check *Check) {
	client.Follow(m.now, &m.State)
	client.Begin(m.now, m.State, nil, func(c *Check) context.CancelFunc {
		check = c
		return func() {}
	})
	check.requests = requests
	client.Finish(m.now, &m.State, check, nil)
	return check
}

func TestGuestCannotSkipTurnsInOutage(t *testing.T) {
	for _, seen := range []watcher.Sighting{watcher.Discover{}, watcher.Release{Addr: leased}} {
		var client Client
		m := afterADD(func(*dhcp.Lease) {})
		m = m.after(watcher.Ack{Lease: m.grant()})
		if !runCheck(&client, m, unanswered).isFirst {
			t.Error("the first check of a lease waits for its turn")
		}
		m = m.after(seen).later()
		if runCheck(&client, m, unanswered).isFirst {
			t.Errorf("the check after a %T doesn't wait for its turn", seen)
		}
		m = m.after(watcher.Ack{Lease: m.grant()})
		if !runCheck(&client, m).isFirst {
			t.Errorf("after a %T, the first check of the next lease waits for its turn", seen)
		}
	}
}

// The time for which a migration protects an address counts from the expiry of a check's lease.
func TestExpiryThatACheckCountsFrom(t *testing.T) {
	var client Client
	m := afterADD(func(*dhcp.Lease) {})
	m = m.after(watcher.Ack{Lease: m.grant()})
	step := func(name string, wait time.Duration, seen watcher.Sighting, want time.Time) {
		t.Helper()
		client.Follow(m.now, &m.State)
		m.now = m.now.Add(wait)
		client.Follow(m.now, &m.State)
		m = m.after(seen)
		if got := runCheck(&client, m).lease.Expires; !got.Equal(want) {
			t.Errorf("%s: the lease ends at %v, want %v", name, got, want)
		}
	}
	given := m.Lease.Expires
	step("a NAK", 0, watcher.Nak{Addr: leased}, m.now.Add(time.Minute))
	step("use after the NAK", 2*time.Minute, watcher.Kept{}, given)
	step("the expiry", time.Hour, watcher.Tick{}, given)
	for range 2 {
		step("a RELEASE", 50*time.Minute, watcher.Release{Addr: leased}, given)
		step("use after the RELEASE", time.Minute, watcher.Kept{}, given)
	}
	step("an ACK", 0, watcher.Ack{Lease: m.grant()}, m.now.Add(time.Hour))
}

func TestDue(t *testing.T) {
	const t2 = time.Hour / 8 * 7
	refused := bound().after(watcher.RenewalEnded{Why: watcher.EndedByRefusal})
	checks := func(c *Client, m moment) { runCheck(c, m, unanswered) }
	sendsARP := func(c *Client, m moment, arp watcher.ARP) { c.NoteARP(watcher.Observation{At: m.now, Seen: arp}) }
	for name, test := range map[string]struct {
		at     moment
		happen func(*Client, moment)
		want   time.Duration
	}{
		"nothing happens":             {bound(), func(*Client, moment) {}, t2},
		"renewals are at risk":        {bound().plus(time.Minute), func(c *Client, m moment) { c.NoteRisk(m.now, true) }, time.Minute},
		"an unanswered check":         {bound().plus(t2), checks, t2 + renewalInterval},
		"a check just before the end": {bound().plus(time.Hour - time.Second), checks, time.Hour},
		"a check is under way": {bound().plus(t2), func(c *Client, m moment) {
			c.Begin(m.now, m.State, nil, func(*Check) context.CancelFunc { return func() {} })
		}, never},
		"the guest probes its address": {bound().plus(t2), func(c *Client, m moment) {
			sendsARP(c, m, watcher.ARP{Sender: netip.IPv4Unspecified(), Target: leased})
		}, t2 + SettleTime},
		"the guest goes on probing": {bound().plus(t2 + time.Minute), func(c *Client, m moment) {
			sendsARP(c, m, watcher.ARP{Sender: netip.IPv4Unspecified(), Target: leased})
		}, t2 + OwnClientTime},
		"a refused lease":           {refused, checks, refusedInterval},
		"a refused lease that ends": {refused.plus(59 * time.Minute), checks, time.Hour},
		"a refused address has a rival": {refused, func(c *Client, m moment) {
			checks(c, m)
			c.NoteDuplicate(true)
		}, renewalInterval},
		"a refused address is lost": {lapsed(watcher.EndedByRefusal), checks, time.Hour + refusedInterval},
		"a lost address is unused":  {lapsed(watcher.EndedByConflict), checks, never},
		"a lost address is used": {lapsed(watcher.EndedByConflict), func(c *Client, m moment) {
			checks(c, m)
			sendsARP(c, m, watcher.ARP{Sender: leased})
		}, time.Hour + renewalInterval},
	} {
		var client Client
		m := test.at
		client.Follow(m.now, &m.State)
		test.happen(&client, m)
		if got := sinceGrant(client.Due(m.State, dhcpservers.NewTable(time.Now))); got != test.want {
			t.Errorf("%s: a check is due after %v, want %v", name, got, test.want)
		}
	}
}

func TestWhichRefusalIsRecorded(t *testing.T) {
	var (
		nak, offer           = dhcpreply.Reply{Server: ownServer}, dhcpreply.Reply{Server: ownServer, Addr: offered}
		otherNAK, otherOffer = dhcpreply.Reply{Server: otherServer}, dhcpreply.Reply{Server: otherServer, Addr: offered}
		plain, withOffer     = podnet.Refusal{Server: ownServer}, podnet.Refusal{Server: ownServer, Offered: offered}
		earlier              = podnet.Refusal{Server: ownServer, Offered: offered.Next()}
		byOther              = podnet.Refusal{Server: otherServer, Offered: offered}
	)
	for name, test := range map[string]struct {
		replies        []dhcpreply.Reply
		knowsOffer     bool
		recorded, want podnet.Refusal
	}{
		"silence keeps the record":           {recorded: earlier, want: earlier},
		"a grant is no refusal":              {replies: []dhcpreply.Reply{{Server: ownServer, Addr: leased}}},
		"a NAK":                              {replies: []dhcpreply.Reply{nak}, want: plain},
		"a NAK after an offer":               {replies: []dhcpreply.Reply{offer, nak}, want: withOffer},
		"a NAK after the address's offer":    {replies: []dhcpreply.Reply{{Server: ownServer, Addr: leased}, nak}, want: plain},
		"an offer under another identifier":  {replies: []dhcpreply.Reply{nak, otherOffer}, want: withOffer},
		"only another server replies":        {replies: []dhcpreply.Reply{otherOffer}, knowsOffer: true, recorded: earlier, want: byOther},
		"the first offer":                    {replies: []dhcpreply.Reply{offer}, knowsOffer: true, recorded: plain, want: withOffer},
		"another offer soon after":           {replies: []dhcpreply.Reply{offer}, knowsOffer: true, recorded: earlier, want: earlier},
		"another offer much later":           {replies: []dhcpreply.Reply{offer}, recorded: earlier, want: withOffer},
		"the server offers nothing any more": {replies: []dhcpreply.Reply{nak}, recorded: earlier, want: plain},
		"another server's offer may be lost": {replies: []dhcpreply.Reply{otherNAK}, recorded: byOther, want: byOther},
	} {
		check := &Check{lease: bound().Lease, recorded: test.recorded, knowsOffer: test.knowsOffer, replies: repliesOf()}
		for _, reply := range test.replies {
			check.noteReply(reply)
		}
		if got := new(Client).refusalAfter(check); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
