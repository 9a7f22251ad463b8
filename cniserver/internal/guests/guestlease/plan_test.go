// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

// never stands for the zero Time where a test has the time since the first grant.
const never = time.Duration(-1)

func sinceGrant(at time.Time) time.Duration {
	if at.IsZero() {
		return never
	}
	return at.Sub(probed().now)
}

func TestPlanRenewal(t *testing.T) {
	const defaultT2 = time.Hour / 8 * 7
	withT2 := func(t2 time.Duration) moment {
		return bound().with(func(s *watcher.State) { s.Lease.Rebind = s.Lease.Acquired.Add(t2) })
	}
	early := bound().plus(time.Minute)
	for name, test := range map[string]struct {
		at            moment
		want          time.Duration
		mayRenewEarly bool
	}{
		"a lease without T2":   {bound(), defaultT2, true},
		"the server's T2":      {withT2(45 * time.Minute), 45 * time.Minute, true},
		"an early T2":          {withT2(10 * time.Minute), 40 * time.Minute, true},
		"T2 after a migration": {withT2(10 * time.Minute).with(func(s *watcher.State) { s.Lease.Acquired = time.Time{} }), 10 * time.Minute, true},
		"an unused lease":      {probed(), defaultT2, false},
		"a lease without end":  {bound().with(func(s *watcher.State) { s.Lease.Expires = time.Time{} }), never, true},

		"a DISCOVER":                 {early.after(watcher.Discover{}), time.Minute + OwnClientTime, false},
		"a NAK":                      {early.after(watcher.Nak{Addr: leased}), time.Minute + OwnClientTime, false},
		"a RELEASE":                  {early.after(watcher.Release{Addr: leased}), time.Minute + OwnClientTime, false},
		"a DECLINE":                  {early.after(watcher.Decline{Addr: leased}), never, false},
		"a renewal after a RELEASE":  {renewedAfterRelease(), OwnClientTime + shutdownTime, false},
		"a refused lease":            {early.after(watcher.RenewalEnded{Why: watcher.EndedByRefusal}), 0, false},
		"a lease that is not in use": {early.after(watcher.RenewalEnded{Why: watcher.EndedByGuest}), time.Hour, false},
		"a lost address":             {lapsed(watcher.EndedByConflict), 0, false},

		"OVN answers":                        {bound().with(func(s *watcher.State) { s.Answered = true }), never, false},
		"no DHCP server":                     {probed().with(func(s *watcher.State) { s.StaticOnly = true }), never, false},
		"two leases":                         {bound().with(func(s *watcher.State) { s.Second = bound().grantOf(offered) }), never, true},
		"a virtual function hides the guest": {bound().with(func(s *watcher.State) { s.Unseen, s.Lease.GuestIdentity = true, "" }), never, false},
		"a lease that may have ended unseen": {probed().with(func(s *watcher.State) { s.Void = true }), never, false},
		"a learned address":                  {learned(), never, false},
		"a DISCOVER from a learned address":  {learned().after(watcher.Discover{}), 2 * OwnClientTime, false},
	} {
		if got := sinceGrant(planRenewal(test.at.now, test.at.State).due); got != test.want {
			t.Errorf("%s: a check is due after %v, want %v", name, got, test.want)
		}
		if got := MayRenewEarly(test.at.now, test.at.State); got != test.mayRenewEarly {
			t.Errorf("%s: MayRenewEarly is %t", name, got)
		}
	}
}
