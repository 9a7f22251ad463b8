// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcpservers

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

const (
	// The time between two turns doubles up to longestTurnGap. That leaves time for a second turn within two minutes of a repair,
	// in case the server ignores the first client.
	firstTurnGap, longestTurnGap = 4 * time.Second, 50 * time.Second
	// headStart is how long a turn is reserved for the clients that have had none in this round.
	headStart = 2 * time.Second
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
	hadTurn            map[string]bool
	hasAnsweredUnicast bool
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

func (r *record) takeTurn(now time.Time, client string) Turn {
	if !r.needsTurns() {
		return AskFreely
	}
	if now.Before(r.nextTurnOf(client)) {
		return Wait
	}
	if r.hadTurn == nil || r.hadTurn[client] {
		r.hadTurn = map[string]bool{}
	}
	r.hadTurn[client] = true
	r.nextTurn = now.Add(backoff.Delay(firstTurnGap, longestTurnGap, r.turns))
	r.turns++
	return AskForAll
}

func (r *record) nextTurnOf(client string) time.Time {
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
