// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package standing

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func TestOfEntry(t *testing.T) {
	type status = podnet.DHCPStatus
	type renewal = podnet.GuestRenewal
	const open, bound, lost = podnet.StateOpen, podnet.StateBound, podnet.StateLost
	addr := netip.MustParsePrefix("192.0.2.10/24")
	later := now.Add(time.Hour)
	for name, test := range map[string]struct {
		hasAddr bool
		status  status
		want    Standing
		isInUse bool
	}{
		"no address":              {false, status{State: open}, None, false},
		"no lease since the ADD":  {false, status{State: lost, NeverLeased: true}, None, false},
		"the ADD's lease":         {true, status{State: open, Expires: later}, Unconfirmed, false},
		"a lease in use":          {true, status{State: bound, Expires: later}, InForce, true},
		"a lease without end":     {true, status{State: bound}, InForce, true},
		"a DISCOVER":              {true, status{State: open, Expires: later, Renewal: renewal{Used: true}}, InForce, true},
		"the guest has left":      {true, status{State: bound, Expires: later, Renewal: renewal{Ending: endingByGuest}}, InForce, false},
		"an expired lease":        {true, status{State: bound, Expires: now}, Overdue, true},
		"a short renewal":         {true, status{State: bound, Expires: now, Renewal: renewal{Surplus: 60}}, InForce, true},
		"a NAK":                   {true, status{State: open, Expires: now, Renewal: renewal{Doubted: true, Surplus: 60}}, Rejected, true},
		"a NAK, after the expiry": {true, status{State: open, Expires: now.Add(-time.Minute), Renewal: renewal{Doubted: true, Surplus: 60}}, Void, true},
		"a RELEASE":               {true, status{State: open, Expires: later, Renewal: renewal{Doubted: true}}, Void, true},
		"a lost lease":            {false, status{State: lost}, Lapsed, false},
		"a DISCOVER after a loss": {false, status{State: open, Renewal: renewal{Lapsed: addr.Addr(), Ending: endingByGuest}}, Lapsed, false},
		"a loss after a NAK":      {false, status{State: lost, Renewal: renewal{Doubted: true}}, Lapsed, false},
		"left after a RELEASE":    {false, status{State: open, Renewal: renewal{Lapsed: addr.Addr(), Doubted: true, Ending: endingByGuest}}, GivenUp, false},
		"left for an adopted one": {false, status{State: bound, Renewal: renewal{Lapsed: addr.Addr()}}, GivenUp, false},
	} {
		e := podnet.Entry{DHCP: test.status}
		if test.hasAddr {
			e.Addrs = []netip.Prefix{addr}
		}
		if got, isInUse := OfEntry(now, e), IsInUse(e); got != test.want || isInUse != test.isInUse {
			t.Errorf("%s: got the standing %d and IsInUse %t, want %d and %t", name, got, isInUse, test.want, test.isInUse)
		}
	}
}

func TestOfKept(t *testing.T) {
	for name, test := range map[string]struct {
		kept Kept
		want Standing
	}{
		"no lease is known":           {Kept{}, None},
		"a lost lease":                {Kept{IsKnown: true}, Lapsed},
		"a guest's lease":             {Kept{IsHeld: true, IsKnown: true, IsOfGuest: true, Expires: now.Add(time.Second)}, InForce},
		"a guest's lease without end": {Kept{IsHeld: true, IsKnown: true, IsOfGuest: true}, InForce},
		"a guest's expired lease":     {Kept{IsHeld: true, IsKnown: true, IsOfGuest: true, Expires: now}, Overdue},
		"a pod's lease that expires":  {Kept{IsHeld: true, IsKnown: true, Expires: now}, InForce},
	} {
		if got := OfKept(now, test.kept); got != test.want {
			t.Errorf("%s: got the standing %d, want %d", name, got, test.want)
		}
	}
}

func TestGroupsOfStandings(t *testing.T) {
	type groups struct{ isTaken, isVoid, hasLapsed bool }
	for s, want := range map[Standing]groups{
		None: {}, Unconfirmed: {},
		InForce: {isTaken: true}, Overdue: {isTaken: true},
		Rejected: {isVoid: true}, Void: {isVoid: true},
		Lapsed: {hasLapsed: true}, GivenUp: {hasLapsed: true},
	} {
		if got := (groups{s.IsTaken(), s.IsVoid(), s.HasLapsed()}); got != want {
			t.Errorf("standing %d: got %+v, want %+v", s, got, want)
		}
	}
}
