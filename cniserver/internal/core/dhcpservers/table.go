// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dhcpservers keeps one record for each segment and DHCP server, which says whether that server answers this node.
//
// The replies to all of the node's clients feed the record. One client's unanswered requests prove nothing, since the server may
// ignore just that client. So only a failed test makes a server count as silent (probing.go), and its clients then take turns.
//
// The record is about broadcasts, because new clients and the node depend on those. While a relay is down, its server still answers unicasts.
package dhcpservers

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
)

// maxServers limits the records of a segment, whose hosts can reply under any number of server identifiers.
const maxServers = 32

// longestRecovery is the MCLT that the manual of dhcpd.conf suggests. A server that has lost its leases waits for that long.
const longestRecovery = time.Hour

// Server is a DHCP server as the clients of one segment reach it.
type Server struct {
	Segment state.Segment
	Addr    netip.Addr
}

// AnyOn stands for whichever server answers on a segment where the node has no lease, and so knows no server.
func AnyOn(on state.Segment) Server {
	return Server{Segment: on, Addr: netip.AddrFrom4([4]byte{255, 255, 255, 255})}
}

// Status is what the node knows about a server.
type Status struct {
	// Verdict is empty if nothing is known.
	Verdict entryproblem.ServerTest
	// FirstAnswer and LastAnswer enclose the answers since the server was last silent.
	FirstAnswer, LastAnswer time.Time
	// Returned is the first answer after an outage. It is the zero Time if this daemon knows of no outage.
	Returned time.Time
	// MayBeRecovering says that the server has returned, but has only answered an unknown client. ISC dhcpd does that while it
	// waits for its failover partner, and serves nobody. Each client asks once, and then they go on taking turns.
	MayBeRecovering bool
	// Tested is when the latest test has ended, even if the node could not send it. NextTest is the earliest time for a routine one.
	Tested, NextTest time.Time
	// LossTested and LossResult describe the latest TestForLoss.
	LossTested time.Time
	LossResult probe.Answer
	// Found is the server that has last answered a test of AnyOn.
	Found netip.Addr
}

// IsSilent reports whether the server has failed a test, and has not answered since.
func (s Status) IsSilent() bool { return s.Verdict.IsSilent() }

// WasSilentAfter reports whether the server is silent, or has returned only after a time.
func (s Status) WasSilentAfter(t time.Time) bool { return s.IsSilent() || s.Returned.After(t) }

// HasAnsweredSince reports whether the server answers, and has done so at or after a time.
func (s Status) HasAnsweredSince(t time.Time) bool {
	return s.Verdict == entryproblem.ServerAnswers && !s.LastAnswer.Before(t)
}

// HasAnsweredAround reports whether the server has been at work both before and after a time.
func (s Status) HasAnsweredAround(t time.Time) bool {
	return s.isAtWorkSince(t) && s.FirstAnswer.Before(t)
}

// needsTurns reports whether the server's clients take turns.
func (s Status) needsTurns() bool { return s.IsSilent() || s.MayBeRecovering }

type record struct {
	Status
	outage
	// hasAnsweredStranger says that the server has once answered an unknown client. ignoresStranger says that it never has,
	// but has answered a KnownClient.
	hasAnsweredStranger, ignoresStranger bool
	used                                 time.Time
	// served is when the server last answered a real client, or when the outage of the latest NoteOutage began.
	served time.Time
}

// Owner is a part of the node daemon that renews leases.
type Owner interface {
	// KnownClients returns the clients through which a server can be tested.
	KnownClients(Server) []KnownClient
	// OnServerBack has the clients on a segment repeat their unanswered requests. It must not wait for them.
	OnServerBack(state.Segment)
}

// Table holds the records of a node. It is safe for concurrent use.
type Table struct {
	now    func() time.Time
	owners []Owner
	tests  keylock.Locks

	mu      sync.Mutex
	records map[state.Segment]map[netip.Addr]*record
}

// NewTable returns an empty Table. All of its times are by the clock now.
func NewTable(now func() time.Time) *Table {
	return &Table{now: now, records: map[state.Segment]map[netip.Addr]*record{}}
}

// AddOwner must be called before the Table is used.
func (t *Table) AddOwner(o Owner) { t.owners = append(t.owners, o) }

// update calls change with a server's record, which it creates if necessary.
func (t *Table) update(s Server, change func(r *record, now time.Time)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.records[s.Segment] == nil {
		t.records[s.Segment] = map[netip.Addr]*record{}
	}
	records := t.records[s.Segment]
	if records[s.Addr] == nil {
		if len(records) == maxServers {
			byUse := func(a, b netip.Addr) int { return records[a].used.Compare(records[b].used) }
			delete(records, slices.MinFunc(slices.Collect(maps.Keys(records)), byUse))
		}
		records[s.Addr] = &record{}
	}
	r := records[s.Addr]
	r.used = t.now()
	if r.MayBeRecovering && r.used.Sub(r.FirstAnswer) > longestRecovery {
		r.MayBeRecovering = false
		r.outage = outage{}
	}
	change(r, r.used)
}

// StatusOf returns what is known about a server.
func (t *Table) StatusOf(s Server) (status Status) {
	t.update(s, func(r *record, _ time.Time) { status = r.Status })
	return status
}

// Observe returns a context whose DHCP exchanges feed the records of a segment.
func (t *Table) Observe(ctx context.Context, on state.Segment) context.Context {
	return dhcpreply.Observe(ctx, func(reply dhcpreply.Reply) { t.NoteReply(on, reply) })
}

// NoteReply records a reply to one of the node's clients. It may call the owners.
func (t *Table) NoteReply(on state.Segment, reply dhcpreply.Reply) {
	mayBeBack := false
	t.update(Server{on, reply.Server}, func(r *record, now time.Time) {
		if reply.AnswersUnicast {
			mayBeBack = r.noteUnicastAnswer(now)
			return
		}
		mayBeBack = r.needsTurns()
		if r.Verdict == "" || mayBeBack {
			r.Status = Status{Verdict: entryproblem.ServerAnswers, FirstAnswer: now}
			r.outage = outage{}
		}
		if mayBeBack {
			r.Returned = now
		}
		r.LastAnswer, r.served = now, now
	})
	if mayBeBack {
		t.notifyOwners(on)
	}
}

// NoteOutage records that another daemon has found a server silent from some time on. The server may be recovering from that.
func (t *Table) NoteOutage(s Server, began time.Time) {
	t.update(s, func(r *record, now time.Time) {
		if r.served.Before(began) && !r.IsSilent() {
			r.served, r.FirstAnswer, r.MayBeRecovering = began, now, true
		}
	})
}

// NoteTakeover records that another server has granted a lease of s. All clients of s may then ask, since it may grant theirs too.
func (t *Table) NoteTakeover(s Server) {
	if !t.StatusOf(s).needsTurns() {
		return
	}
	t.update(s, func(r *record, _ time.Time) {
		r.Status = Status{}
		r.outage = outage{}
	})
	t.notifyOwners(s.Segment)
}

func (t *Table) notifyOwners(on state.Segment) {
	for _, o := range t.owners {
		o.OnServerBack(on)
	}
}

const (
	// The time between two turns doubles up to longestTurnGap. That leaves time for a second turn within two minutes of a repair,
	// in case the server ignores the first client.
	firstTurnGap, longestTurnGap = 4 * time.Second, 50 * time.Second
	// headStart is how long a turn is reserved for the clients that have had none in this round.
	headStart = 2 * time.Second
	// waitingPerTurn is for how many waiting clients a turn sends a request besides its own.
	waitingPerTurn = 8
)

// Turn says whether a client may send a request. While a server is silent, its clients take turns: only one asks at a time.
type Turn int

const (
	// AskFreely means that the server is not known to be silent.
	AskFreely Turn = iota
	// AskForAll means that the server is silent, and that this client is to find out whether it has returned.
	AskForAll
	// Wait means that another client does that.
	Wait
)

// outage is the part of a record that lasts while the server is silent.
type outage struct {
	failedTests, turns int
	nextTurn           time.Time
	// hadTurn holds the clients that have asked in this round.
	hadTurn map[string]bool
	// hasAskedSinceReturn holds the clients that have asked a server which may be recovering.
	hasAskedSinceReturn map[string]bool
	hasAnsweredUnicast  bool
	// hasTestForTurn says that the latest turn may still ask as a stranger, because the server may be back and ignore its client.
	hasTestForTurn bool
	// turnOf is the client of the latest turn until it has called ChooseWaiting. lastChosen is the last client that a call has returned.
	turnOf, lastChosen string
}

// TakeTurn returns whether a client may send a request now. client is any name that is unique on the segment.
func (t *Table) TakeTurn(s Server, client string) (turn Turn) {
	t.update(s, func(r *record, now time.Time) { turn = r.takeTurn(now, client) })
	return turn
}

// NextTurn returns when a client can next get a turn, or the zero Time if it needs none.
func (t *Table) NextTurn(s Server, client string) (at time.Time) {
	t.update(s, func(r *record, _ time.Time) { at = r.nextTurnOf(client) })
	return at
}

// ChooseWaiting returns those of the waiting clients for which a client is to ask after its own request was unanswered. A server
// may return and ignore both strangers and most of its former clients, and one turn for each of them would take many minutes.
// The result is empty unless the client has the latest turn.
func (t *Table) ChooseWaiting(s Server, client string, waiting []string) (chosen []string) {
	t.update(s, func(r *record, _ time.Time) { chosen = r.chooseWaiting(client, waiting) })
	return chosen
}

func (r *record) chooseWaiting(client string, waiting []string) []string {
	if r.turnOf != client {
		return nil
	}
	r.turnOf = ""
	others := slices.DeleteFunc(slices.Sorted(slices.Values(waiting)), func(name string) bool { return name == client })
	next := max(0, slices.IndexFunc(others, func(name string) bool { return name > r.lastChosen }))
	chosen := slices.Concat(others[next:], others[:next])[:min(len(others), waitingPerTurn)]
	if len(chosen) > 0 {
		r.lastChosen = chosen[len(chosen)-1]
	}
	return chosen
}

func (r *record) takeTurn(now time.Time, client string) Turn {
	if !r.needsTurns() {
		return AskFreely
	}
	if now.Before(r.nextTurnOf(client)) {
		return Wait
	}
	if r.awaitsFirstRequest(client) {
		if r.hasAskedSinceReturn == nil {
			r.hasAskedSinceReturn = map[string]bool{}
		}
		r.hasAskedSinceReturn[client] = true
		return AskForAll
	}
	r.hasTestForTurn = r.IsSilent()
	r.turnOf = client
	if r.hadTurn == nil || r.hadTurn[client] {
		r.hadTurn = map[string]bool{}
	}
	r.hadTurn[client] = true
	r.nextTurn = now.Add(backoff.Delay(firstTurnGap, longestTurnGap, r.turns))
	r.turns++
	return AskForAll
}

func (r *record) awaitsFirstRequest(client string) bool {
	return r.MayBeRecovering && !r.hasAskedSinceReturn[client]
}

func (r *record) nextTurnOf(client string) time.Time {
	if r.awaitsFirstRequest(client) {
		return r.FirstAnswer
	}
	if r.hadTurn[client] {
		return r.nextTurn.Add(headStart)
	}
	return r.nextTurn
}

// noteUnicastAnswer makes a turn and a test of a silent server due, and reports whether it has. It does so once in an outage,
// because such answers go on while only the relay is down.
func (r *record) noteUnicastAnswer(now time.Time) bool {
	if !r.needsTurns() || r.hasAnsweredUnicast {
		return false
	}
	r.hasAnsweredUnicast = true
	r.nextTurn = now
	r.NextTest = now
	return true
}
