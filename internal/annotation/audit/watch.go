// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Watch says for how long nodes have looked for a port's violations. It is the zero value before that begins, and in the
// reports of older daemons.
type Watch struct {
	Since time.Time `json:"since"`
	// Until is the last time at which the port is known to have been watched. It alone is worth a write only during a
	// migration, so a running daemon has watched since then, unless Paused says why not.
	Until  time.Time `json:"until"`
	Paused GapCause  `json:"paused,omitempty"`
	// Gaps has the longest gaps in their order. GapCount and MissedSeconds count all of them.
	Gaps          []Gap `json:"gaps,omitempty"`
	GapCount      int   `json:"gap_count,omitempty"`
	MissedSeconds int64 `json:"missed_seconds,omitempty"`
}

// Gap is a period in which frames may have gone unnoticed. The real gap may have been shorter, but not longer.
type Gap struct {
	From time.Time `json:"from"`
	// To is zero for a gap that goes on.
	To    time.Time `json:"to,omitzero"`
	Cause GapCause  `json:"cause"`
}

// GapCause says why a port was not watched.
type GapCause string

// These are the causes of gaps.
const (
	DaemonDown GapCause = "daemon-down"
	Migration  GapCause = "migration"
	NotSampled GapCause = "not-sampled"
)

const (
	maxGaps = 4
	// reportDelay is how long it takes a frame to become a violation. The frames of that time before a gap may be lost with it.
	reportDelay = 5 * time.Second
)

// Pause returns the Watch with a gap that goes on.
func (w Watch) Pause(cause GapCause) Watch {
	if !w.Since.IsZero() {
		w.Paused = cmp.Or(w.Paused, cause)
	}
	return w
}

// Continue returns the Watch of a port that is being watched now. That begins the Watch, or ends its gap.
func (w Watch) Continue(now time.Time) Watch {
	now = later(now.UTC().Truncate(time.Second), w.Until) // The previous node's clock may be ahead.
	if w.Since.IsZero() {
		return Watch{Since: now, Until: now}
	}
	if w.Paused != "" {
		w.addGap(Gap{From: later(w.Until.Add(-reportDelay), w.Since), To: now, Cause: w.Paused})
	}
	w.Paused = ""
	w.Until = now
	return w
}

func (w *Watch) addGap(gap Gap) {
	if len(w.Gaps) > 0 {
		gap.From = later(gap.From, w.Gaps[len(w.Gaps)-1].To)
	}
	w.GapCount++
	w.MissedSeconds += int64(gap.Length().Seconds())
	w.Gaps = append(slices.Clone(w.Gaps), gap)
	if len(w.Gaps) > maxGaps {
		shortest := slices.Index(w.Gaps, slices.MinFunc(w.Gaps, func(a, b Gap) int { return cmp.Compare(a.Length(), b.Length()) }))
		w.Gaps = slices.Delete(w.Gaps, shortest, shortest+1)
	}
}

// Length returns the length of a gap that has ended.
func (g Gap) Length() time.Duration { return g.To.Sub(g.From) }

// Length returns for how long the port has been watched, without the gaps.
func (w Watch) Length(now time.Time) time.Duration {
	if w.Since.IsZero() {
		return 0
	}
	if w.Paused != "" {
		now = w.Until
	}
	return max(0, now.Sub(w.Since)-time.Duration(w.MissedSeconds)*time.Second)
}

func (w Watch) equal(other Watch) bool {
	return w.Since.Equal(other.Since) && w.Until.Equal(other.Until) && w.Paused == other.Paused && w.GapCount == other.GapCount
}

// newerWatch returns the later of two states of one Watch.
func newerWatch(a, b Watch) Watch {
	if a.Until.After(b.Until) {
		return a
	}
	return b
}

// RestartAnnotation is a pod's annotation with a time. If the watch of a port began before that time, the node forgets the
// port's violations and begins anew. That is for a workload that was corrected.
const RestartAnnotation = "ovn-dhcp-ipam/restart-audit"

// RestartTime returns the value of RestartAnnotation, or the zero Time.
func RestartTime(annotations map[string]string) (time.Time, error) {
	text, isSet := annotations[RestartAnnotation]
	if !isSet {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}, fmt.Errorf("annotation %s: %.50q is not a time such as 2027-01-31T08:00:00Z", RestartAnnotation, text)
	}
	return at.Truncate(time.Second), nil
}
