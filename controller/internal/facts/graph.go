// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

import (
	"iter"
	"maps"
	"time"
)

// Graph has all derivations, each under a key, and knows which of them are due to run again.
type Graph[K comparable] struct {
	all map[K]*derivation[K]
	due map[K]bool
	// now is when this round began.
	now time.Time
	// later has derivations that become due when a time comes. next is the first of these times.
	later map[K]time.Time
	next  time.Time
	// current is the derivation that is running. While it is nil, no reads are recorded.
	current *derivation[K]
	onDue   func(K)
}

type derivation[K comparable] struct {
	key   K
	ended bool
	// listed is set only while compact removes duplicates.
	listed bool
}

// NewGraph returns an empty Graph. It calls onDue whenever it marks a derivation as due.
func NewGraph[K comparable](onDue func(K)) *Graph[K] {
	return &Graph[K]{all: map[K]*derivation[K]{}, due: map[K]bool{}, later: map[K]time.Time{}, onDue: onDue}
}

// Begin adds a derivation and makes it due, unless it exists.
func (g *Graph[K]) Begin(k K) {
	if g.all[k] == nil {
		g.all[k] = &derivation[K]{key: k}
		g.MarkDue(k)
	}
}

// MarkDue makes a derivation due.
func (g *Graph[K]) MarkDue(k K) {
	g.due[k] = true
	g.onDue(k)
}

// End forgets a derivation: what it has read no longer makes it due.
func (g *Graph[K]) End(k K) {
	if x := g.all[k]; x != nil {
		x.ended = true
		delete(g.all, k)
	}
}

// Keys returns the keys of all derivations that have begun and not ended.
func (g *Graph[K]) Keys() iter.Seq[K] { return maps.Keys(g.all) }

// Has reports whether a derivation has begun and not ended.
func (g *Graph[K]) Has(k K) bool { return g.all[k] != nil }

// IsDue reports whether a derivation has to run again.
func (g *Graph[K]) IsDue(k K) bool { return g.due[k] }

// HasDue reports whether any derivation has to run again.
func (g *Graph[K]) HasDue() bool { return len(g.due) > 0 }

// TakeDue returns the derivations that are due. The caller has to run them: they are no longer marked.
func (g *Graph[K]) TakeDue() map[K]bool {
	due := g.due
	g.due = map[K]bool{}
	return due
}

// Run calls do as the derivation k, which it adds if necessary, and records what do reads. Calls may be nested. If
// do panics, what it has read until then stays recorded.
func (g *Graph[K]) Run(k K, do func()) {
	delete(g.due, k)
	outer := g.current
	defer func() { g.current = outer }()
	if g.current = g.all[k]; g.current == nil {
		g.current = &derivation[K]{key: k}
		g.all[k] = g.current
	}
	do()
}

// Now returns the time of the last Advance. A derivation doesn't become due when it changes.
func (g *Graph[K]) Now() time.Time { return g.now }

// Passed reports whether a time has passed. If not, the running derivation becomes due when it has.
func (g *Graph[K]) Passed(t time.Time) bool {
	if !g.now.Before(t) {
		return true
	}
	if g.current != nil {
		g.DueAt(g.current.key, t)
	}
	return false
}

// DueAt makes a derivation due at a time, unless it waits for an earlier one.
func (g *Graph[K]) DueAt(k K, t time.Time) {
	if at, ok := g.later[k]; ok && !t.Before(at) {
		return
	}
	if len(g.later) == 0 || t.Before(g.next) {
		g.next = t
	}
	g.later[k] = t
}

// Advance sets the present time, and makes the derivations due whose time has come.
func (g *Graph[K]) Advance(now time.Time) {
	g.now = now
	if len(g.later) == 0 || now.Before(g.next) {
		return
	}
	waiting := g.later
	g.later = map[K]time.Time{}
	for k, t := range waiting {
		if now.Before(t) {
			g.DueAt(k, t)
		} else {
			g.MarkDue(k)
		}
	}
}

// NextDue returns the earliest time that a derivation waits for; ok is false if none waits.
func (g *Graph[K]) NextDue() (t time.Time, ok bool) { return g.next, len(g.later) > 0 }
