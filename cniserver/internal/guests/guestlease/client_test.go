// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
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
