// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var (
	ownServer   = cnitest.Lease(leased.String()).Server
	otherServer = netip.MustParseAddr("192.0.2.3")
	offered     = netip.MustParseAddr("192.0.2.11")
)

// probed returns the moment at which an ADD has got an ordinary lease for an hour.
func probed() moment { return afterADD(func(*dhcp.Lease) {}) }

// bound returns the moment at which the guest has taken that lease.
func bound() moment { return probed().after(watcher.Ack{Lease: probed().grant()}) }

// lapsed returns the moment at which the guest has lost the address, an hour later.
func lapsed(why watcher.Ending) moment {
	return bound().plus(time.Hour).after(watcher.RenewalEnded{Why: why})
}

// renewedAfterRelease returns the moment at which the node has got back a lease that the guest has released.
func renewedAfterRelease() moment {
	m := bound().after(watcher.Release{Addr: leased}).later()
	return m.after(watcher.Renewed{Lease: m.grant()})
}

// learned returns the moment at which OVN has learned an address that the guest has chosen.
func learned() moment {
	m := probed().after(watcher.Decline{Addr: leased}).later()
	return m.after(watcher.Learned{Lease: dhcp.Lease{Addr: netip.PrefixFrom(leased, 24)}})
}

func (m moment) plus(d time.Duration) moment {
	m.now = m.now.Add(d)
	return m
}

func (m moment) with(change func(*watcher.State)) moment {
	change(&m.State)
	return m
}

func TestFirstState(t *testing.T) {
	m := probed()
	adopted := &podnet.Adoption{Granted: []podnet.AdoptedAddress{{Addr: netip.PrefixFrom(offered, 24)}}}
	type result struct {
		standing                                   standing.Standing
		phase                                      string
		isAnswered, hasAdopted, mayReleaseIfUnused bool
	}
	for name, test := range map[string]struct {
		change func(*state.Add)
		want   result
	}{
		"the ADD has got a lease": {func(*state.Add) {}, result{standing: standing.Unconfirmed, phase: podnet.StateOpen, mayReleaseIfUnused: true}},
		"a stored lease":          {func(a *state.Add) { a.Offline = true }, result{standing: standing.Unconfirmed, phase: podnet.StateOpen}},
		"no DHCP server": {
			func(a *state.Add) { a.StaticOnly, a.Lease = true, dhcp.Lease{} },
			result{standing: standing.None, phase: podnet.StateOpen},
		},
		"an adopted address": {
			func(a *state.Add) { a.Adoption, a.Lease = adopted, dhcp.Lease{} },
			result{standing: standing.None, phase: podnet.StateBound, hasAdopted: true},
		},
		"a migration": {
			func(a *state.Add) { a.Guest.Migrating, a.MigratedState = true, bound().State },
			result{standing: standing.InForce, phase: podnet.StateBound},
		},
		"OVN answers": {func(a *state.Add) { a.SetAddressKind(state.GuestOVN) }, result{standing: standing.None, phase: podnet.StateOpen, isAnswered: true}},
		"only IPv6":   {func(a *state.Add) { a.SetAddressKind(state.NoIPv4) }, result{standing: standing.None, phase: podnet.StateBound, isAnswered: true}},
	} {
		a := &state.Add{Conf: &podnet.NetConf{}, Lease: m.grant()}
		a.VM = "vm"
		a.Conf.Learn = podnet.LearnAll
		test.change(a)
		s, _ := FirstState(m.now, a)
		if got := (result{StandingOf(m.now, s), s.Phase, s.Answered, s.HasAdopted, s.Probe.Addr.IsValid()}); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
		if s.Chooses == s.Answered {
			t.Errorf("%s: got Chooses %t on a network with learn: all", name, s.Chooses)
		}
	}
}

// TestEventsOfTheNode has the events that the table in the package's comment leaves out.
func TestEventsOfTheNode(t *testing.T) {
	expired := bound().plus(time.Hour)
	unused := probed().plus(time.Hour).after(watcher.RenewalEnded{Why: watcher.EndedByGuest})
	lateUse := LateUse{watcher.Probed{Lease: probed().Lease}}
	chooses := func(s *watcher.State) { s.Chooses = true }
	for name, test := range map[string]struct {
		from  moment
		event watcher.Sighting
		want  standing.Standing
		holds func(watcher.State) bool
	}{
		"the watch begins": {expired, Watched{Unseen: true, StaticOnly: true}, standing.Overdue, func(s watcher.State) bool {
			return s.Unseen && s.StaticOnly && s.Renewal.Resumed.Equal(expired.now)
		}},
		"a check is planned":  {expired, Planned{HasCheck: true}, standing.Overdue, nil},
		"no check is planned": {expired, Planned{}, standing.InForce, func(s watcher.State) bool { return s.Deadline().Equal(expired.now) }},
		"the guest arrives":   {probed().with(chooses), Arrived{State: bound().State}, standing.InForce, func(s watcher.State) bool { return s.Chooses }},
		"the node leaves DHCP to the guest": {
			bound().with(func(s *watcher.State) { s.Answered = true }), LeftToGuest{Unseen: true}, standing.None,
			func(s watcher.State) bool {
				return s.HasAdopted && s.Unseen && !s.Answered && s.Phase == podnet.StateBound
			},
		},
		"late use":                         {unused, lateUse, standing.Lapsed, func(s watcher.State) bool { return s.Renewal.LapsedIdentity != "" }},
		"late use by a guest that chooses": {unused.with(chooses), lateUse, standing.None, nil},
		"late use after an adoption":       {unused.with(func(s *watcher.State) { s.HasAdopted = true }), lateUse, standing.None, nil},
		"late use while OVN answers":       {unused.with(func(s *watcher.State) { s.Answered = true }), lateUse, standing.None, nil},
		"late use with a lease":            {bound(), lateUse, standing.InForce, func(s watcher.State) bool { return !s.Lapsed.IsValid() }},
		"the node declines":                {probed(), Declined{}, standing.Unconfirmed, func(s watcher.State) bool { return !s.Probe.Addr.IsValid() }},
		"the node has got another lease": {
			probed(), Replaced{watcher.Probed{Lease: probed().grantOf(offered)}}, standing.Unconfirmed,
			func(s watcher.State) bool { return s.Published.Addr.Addr() == offered && len(s.Writes) == 1 },
		},
	} {
		next, _ := Next(test.from.now, test.from.State, test.event)
		if got := StandingOf(test.from.now, next); got != test.want {
			t.Errorf("%s: got the standing %s, want %s", name, standingNames[got], standingNames[test.want])
		}
		if test.holds != nil && !test.holds(next) {
			t.Errorf("%s: got the state %+v", name, next)
		}
	}
}

// grantOf returns a lease for another address.
func (m moment) grantOf(addr netip.Addr) dhcp.Lease {
	lease := m.grant()
	lease.Addr = netip.PrefixFrom(addr, lease.Addr.Bits())
	return lease
}

func TestReturnToFormerLease(t *testing.T) {
	ack := watcher.Ack{Lease: bound().grantOf(offered)}
	for name, test := range map[string]struct {
		from      moment
		event     watcher.Sighting
		canReturn bool
	}{
		"an ACK for another address":      {bound(), ack, true},
		"the former lease was never used": {probed(), ack, false},
		"the former lease has expired":    {bound().plus(time.Hour), watcher.Ack{Lease: bound().plus(time.Hour).grantOf(offered)}, false},
		"the former address was learned":  {learned(), ack, false},
		"the guest has chosen an address": {bound().after(watcher.Discover{}), watcher.Learned{Lease: ack.Lease}, false},
		"a DECLINE":                       {bound(), watcher.Decline{Addr: leased}, false},
	} {
		moved := test.from.after(test.event)
		former := ReturnEvent(moved.now, test.from.State, moved.State, test.event)
		if former.Lease.Addr.IsValid() != test.canReturn {
			t.Errorf("%s: got the former lease %+v", name, former.Lease)
		}
		if !test.canReturn {
			continue
		}
		back := moved.after(former)
		want := podnet.Refusal{Server: ownServer, Offered: offered}
		if back.Lease.Addr.Addr() != leased || !isRefused(back.standing(), back.State) || back.Renewal.Refusal != want {
			t.Errorf("%s: got the state %q with %v and %+v", name, back, back.Lease.Addr, back.Renewal.Refusal)
		}
	}
}

func TestHasOrHadLease(t *testing.T) {
	released := bound().after(watcher.Release{Addr: leased})
	for name, test := range map[string]struct {
		at   moment
		addr netip.Addr
		want bool
	}{
		"the lease's address":      {bound(), leased, true},
		"another address":          {bound(), offered, false},
		"a second lease":           {bound().with(func(s *watcher.State) { s.Second = bound().grantOf(offered) }), offered, true},
		"a lease that has run out": {lapsed(watcher.EndedByRefusal), leased, true},
		"an address given up":      {released.after(watcher.RenewalEnded{Why: watcher.EndedByGuest}), leased, false},
	} {
		if got := HasOrHadLease(test.at.State, test.addr); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
