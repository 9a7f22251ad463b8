// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// If a switch sends the node's broadcasts back, the node's bridge learns their senders on the uplink, and drops the frames for them.
// A probe in a workload's name would then do harm, so all other tests rest until that is repaired.

// suspectReflection makes the test due at once, but not more than once in an interval.
func (s *subnet) suspectReflection(now time.Time) {
	if s.reflection.due.IsZero() {
		s.reflection.due = now.Add(max(0, interval-now.Sub(s.reflection.tested)))
		s.wakeUp()
	}
}

// testReflection runs the test if it is due, and reports whether the node's frames come back.
func (m *Monitor) testReflection(ctx context.Context, s *subnet) bool {
	var before suspicion
	var suspectsDouble bool
	m.locked(func() {
		before = s.reflection
		suspectsDouble = s.suspectsDouble(time.Now())
	})
	if !before.isDue(time.Now()) {
		return before.hasFailed
	}
	patience := brief
	if before.hasFailed || suspectsDouble {
		patience = thorough
	}
	isReflected, _ := m.prober.IsReflected(ctx, s.on, patience) // A test that can't run finds nothing.
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	s.reflection.record(now, isReflected)
	switch {
	case isReflected:
		s.last = &examination{Observation: siterules.Observation{IsReflected: true}}
		s.accepted = s.last
		s.lastReflected = now
		for _, other := range s.siblings() {
			other.suspectReflection(now)
		}
	case before.hasFailed:
		s.examineSoon(now)
	}
	return isReflected
}
