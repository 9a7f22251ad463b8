// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var update = flag.Bool("update", false, "rewrite testdata/states.txt")

var leased = netip.MustParseAddr("192.0.2.10")

var standingNames = []string{
	standing.None: "None", standing.Unconfirmed: "Unconfirmed", standing.InForce: "InForce", standing.Overdue: "Overdue",
	standing.Rejected: "Rejected", standing.Void: "Void", standing.Lapsed: "Lapsed", standing.GivenUp: "GivenUp",
}

// moment is a lease's state at some time.
type moment struct {
	watcher.State
	now time.Time
	// adapt changes each lease that a server grants.
	adapt func(*dhcp.Lease)
}

func (m moment) grant() dhcp.Lease {
	lease := cnitest.Lease(leased.String())
	lease.GuestIdentity = "0c0161ff"
	lease.Acquired = m.now
	lease.Expires = m.now.Add(time.Hour)
	m.adapt(&lease)
	return lease
}

func (m moment) after(seen watcher.Sighting) moment {
	m.State, _ = Next(m.now, m.State, seen)
	new(Client).Follow(m.now, &m.State)
	return m
}

// later returns the moment at which the guest's own client has had its time.
func (m moment) later() moment {
	m.now = duetime.Latest(m.now, m.StartedOver.Add(OwnClientTime))
	return m
}

func (m moment) entry() podnet.Entry { return podapi.GuestEntry(state.Attachment{}, m.Publication()) }

func (m moment) standing() standing.Standing { return StandingOf(m.now, m.State) }

// String lists the stored flags that are set.
func (m moment) String() string {
	words := []string{m.Phase}
	for _, flag := range []struct {
		word  string
		isSet bool
	}{
		{"lease", m.Lease.Addr.IsValid()}, {"expired", duetime.IsDue(m.now, m.Lease.Expires)}, {"given", m.now.Before(m.Renewal.GivenUntil)},
		{"Confirmed", m.Confirmed}, {"Void", m.Void}, {"Lapsed", m.Lapsed.IsValid()}, {"Doubted", m.Renewal.Doubted},
		{"Released", m.Renewal.Released}, {"Ended", m.Renewal.Ended}, {"Why=" + string(m.Renewal.Why), m.Renewal.Why != ""},
		{"unchecked", !m.Renewal.Pending},
	} {
		if flag.isSet {
			words = append(words, flag.word)
		}
	}
	return strings.Join(words, " ")
}

type event struct {
	name string
	// isResult says that the event is the result of a check, and so needs a lease that the node checks.
	isResult bool
	apply    func(moment) moment
}

func frame(name string, seen watcher.Sighting) event {
	return event{name, false, func(m moment) moment { return m.after(seen) }}
}

func result(name string, seen watcher.Sighting) event {
	return event{name, true, func(m moment) moment { return m.later().after(seen) }}
}

var events = []event{
	{"ACK", false, func(m moment) moment { return m.after(watcher.Ack{Lease: m.grant()}) }},
	{"ARP", false, func(m moment) moment { return m.later().after(watcher.ARP{Sender: leased}) }},
	frame("DISCOVER", watcher.Discover{}),
	frame("NAK", watcher.Nak{Addr: leased}),
	frame("RELEASE", watcher.Release{Addr: leased}),
	frame("DECLINE", watcher.Decline{Addr: leased}),
	{"expiry", false, func(m moment) moment {
		m.now = duetime.Latest(m.now, m.Lease.Expires, m.Renewal.GivenUntil)
		return m.after(watcher.Tick{})
	}},
	{"renewed", true, func(m moment) moment { return m.later().after(watcher.Renewed{Lease: m.later().grant()}) }},
	result("kept", watcher.Kept{}),
	result("refused", watcher.RenewalEnded{Why: watcher.EndedByRefusal}),
	result("conflict", watcher.RenewalEnded{Why: watcher.EndedByConflict}),
	result("unused", watcher.RenewalEnded{Why: watcher.EndedByGuest}),
	{"migration", false, func(m moment) moment {
		source := m.State
		m.State = podapi.MigratedState(m.now, nil, m.entry(), time.Time.UTC)
		m.Unseen = source.Unseen
		m.HasAdopted = source.HasAdopted
		new(Client).Follow(m.now, &m.State)
		return m
	}},
}

// afterADD returns the moment at which an ADD has got a lease.
func afterADD(adapt func(*dhcp.Lease)) moment {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	m := moment{State: watcher.NewState(now), now: now, adapt: adapt}
	return m.after(watcher.Probed{Lease: m.grant()})
}

// transition leads from one state to another. Both are indexes into the result of explore.
type transition struct {
	from, to int
	event    string
}

// explore returns all states that events can reach from a first one. The first moment with some flags stands for all with these flags.
func explore(first moment, events []event) (states []moment, transitions []transition) {
	states = []moment{first}
	for from := 0; from < len(states); from++ {
		for _, e := range events {
			if e.isResult && !states[from].Renewal.Pending {
				continue
			}
			next := e.apply(states[from])
			to := slices.IndexFunc(states, func(m moment) bool { return m.String() == next.String() })
			if to < 0 {
				to = len(states)
				states = append(states, next)
			}
			transitions = append(transitions, transition{from, to, e.name})
		}
	}
	return states, transitions
}

const statesLegend = `# The states of a guest's lease, by standing. "go test -run TestStates -update" writes this file.
#
# A row is a state: the port's phase, and the flags of watcher.State that are set. "lease" means that the port has an
# address, "expired" that its lease has run out, "given" that GivenUntil lies ahead, and "unchecked" that the node
# plans no check. A column is an event, and holds the number of the next state. "." is no change, and "-" can't happen.
# The events from "renewed" to "unused" are the results of a check. EndedBySilence is left out, since it mostly acts like "refused".

`

func TestStates(t *testing.T) {
	states, transitions := explore(afterADD(func(*dhcp.Lease) {}), events)
	cells := map[transition]string{}
	for _, tr := range transitions {
		cell := fmt.Sprint(tr.to)
		if tr.to == tr.from {
			cell = "."
		}
		cells[transition{from: tr.from, event: tr.event}] = cell
	}
	got := statesLegend + "  "
	for _, e := range events {
		got += " " + e.name
	}
	for stands, name := range standingNames {
		got += "\n" + name
		for i, m := range states {
			if m.standing() != standing.Standing(stands) {
				continue
			}
			got += fmt.Sprintf("\n%2d", i)
			for _, e := range events {
				cell, ok := cells[transition{from: i, event: e.name}]
				if !ok {
					cell = "-"
				}
				got += fmt.Sprintf(" %*s", len(e.name), cell)
			}
			got += "  " + m.String()
		}
	}
	got += "\n"

	const path = "testdata/states.txt"
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
		t.Errorf("%s (-want +got):\n%s", path, diff)
	}
}
