// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
)

func TestHowFramesAreCounted(t *testing.T) {
	renewal, nak := watcher.Request{Addr: leased}, watcher.Nak{Addr: leased}
	type counts struct{ renewals, requests, claims int }
	for name, test := range map[string]struct {
		frames []watcher.Sighting
		want   counts
	}{
		"renewals":                      {[]watcher.Sighting{renewal, renewal}, counts{renewals: 2}},
		"a request for another address": {[]watcher.Sighting{watcher.Request{Addr: offered}}, counts{requests: 1}},
		"a new exchange":                {[]watcher.Sighting{watcher.Discover{}, renewal}, counts{requests: 2}},
		"an answered exchange":          {[]watcher.Sighting{watcher.Discover{}, watcher.Ack{Lease: bound().Lease}}, counts{}},
		"a NAK is an answer":            {[]watcher.Sighting{renewal, nak}, counts{}},
		"the guest has missed the NAK":  {[]watcher.Sighting{nak, renewal}, counts{renewals: 1}},
		"the guest has heard the NAK":   {[]watcher.Sighting{nak, watcher.Discover{}, renewal}, counts{requests: 2}},
		"ARP from the leased address":   {[]watcher.Sighting{watcher.ARP{Sender: leased}}, counts{}},
		"an ARP probe":                  {[]watcher.Sighting{watcher.ARP{Sender: netip.IPv4Unspecified()}}, counts{}},
		"ARP from another address":      {[]watcher.Sighting{watcher.ARP{Sender: offered}}, counts{claims: 1}},
	} {
		var c activity
		m := bound()
		for _, seen := range test.frames {
			m = m.plus(time.Second)
			c.NoteFrame(m.now, m.State, seen)
			m = m.after(seen)
		}
		facts := c.Describe(m.now, m.State)
		if got := (counts{facts.Renewals.Count, facts.Requests.Count, facts.Claims.Count}); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

func TestWhenALeaseCountsAsRebound(t *testing.T) {
	const early, late = 40 * time.Minute, 55 * time.Minute
	inVain := leaserules.Series{Count: 2}
	for name, test := range map[string]struct {
		before   activity
		age      time.Duration
		isByNode bool
		want     bool
	}{
		"a broadcast at T2, after renewals in vain": {before: activity{renewals: inVain}, age: late, want: true},
		"the node's renewal after those":            {before: activity{renewals: inVain, isUnicast: true}, age: early, isByNode: true, want: true},
		"a reboot after those":                      {before: activity{renewals: inVain}, age: early},
		"one lost renewal":                          {before: activity{renewals: leaserules.Series{Count: 1}}, age: late},
		"the server was away":                       {before: activity{renewals: inVain, rebindings: inVain}, age: late},
		"a broadcast leaves the evidence":           {before: activity{wasRebound: true}, age: early, want: true},
		"a unicast has worked":                      {before: activity{wasRebound: true, isUnicast: true}, age: early},
	} {
		test.before.used = bound().Lease
		if got := test.before.afterGrant(bound().plus(test.age).grant(), test.isByNode).wasRebound; got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
