// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"slices"
	"time"
)

// Each move of an address is work for all zones. So it may move takeoverBurst times in a row, and earns one more move in each
// takeoverInterval.
const (
	takeoverBurst    = 30
	takeoverInterval = 10 * time.Second
)

// nextTakeoverIn returns NextTakeover for a new version of the record, which has the given term.
func (r *AdoptionRecord) nextTakeoverIn(term int, now time.Time) time.Time {
	if term == r.Term {
		return r.NextTakeover
	}
	withWholeBurst := now.Add(-(takeoverBurst - 1) * takeoverInterval)
	if r.NextTakeover.Before(withWholeBurst) {
		return withWholeBurst.Add(takeoverInterval)
	}
	return r.NextTakeover.Add(takeoverInterval)
}

// ChangeWindow is the time to which MaxChanges applies.
const ChangeWindow = time.Minute

// MaxChanges is how often a guest may change its learned address, or give up an adopted one, within ChangeWindow.
const MaxChanges = 6

// WithinChangeWindow returns those times that are less than ChangeWindow ago.
func WithinChangeWindow(now time.Time, times []time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(times), func(t time.Time) bool { return now.Sub(t) >= ChangeWindow })
}
