// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// suspicion is the state of a test that runs only when there is a reason.
type suspicion struct {
	// due is the time of the next test, or the zero Time. tested is that of the last one.
	due, tested time.Time
	// hasFailed says that the last test has failed. problem is set once two in a row have.
	hasFailed bool
	problem   entryproblem.Problem
}

// raise makes the test due soon, but not more than once in an interval.
func (s *suspicion) raise(now time.Time) {
	if s.due.IsZero() {
		s.due = now.Add(max(settleTime, interval-now.Sub(s.tested)))
	}
}

func (s *suspicion) isDue(now time.Time) bool { return !s.due.IsZero() && !now.Before(s.due) }

// record notes the result of a test, and plans the next one if it has failed.
func (s *suspicion) record(now time.Time, hasFailed bool) {
	switch {
	case !hasFailed:
		*s = suspicion{}
	case s.hasFailed:
		s.due = now.Add(faultInterval)
	default:
		s.hasFailed = true
		s.due = now.Add(settleTime)
	}
	s.tested = now
}

// recordProblem is record for a test whose result is published. p is zero if the test has passed.
func (s *suspicion) recordProblem(now time.Time, p entryproblem.Problem) {
	if s.hasFailed {
		s.problem = p
	}
	s.record(now, p.Reason != "")
}

func (s *suspicion) isConfirmed() bool { return s.problem.Reason != "" }

// dueMembers returns a few members for which a test is due, those that have waited longest.
func (m *Monitor) dueMembers(s *subnet, test func(*member) *suspicion) (due []member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for _, each := range s.members {
		if test(each).isDue(now) {
			due = append(due, *each)
		}
	}
	slices.SortFunc(due, func(a, b member) int { return test(&a).due.Compare(test(&b).due) })
	return due[:min(len(due), testsPerRound)]
}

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
