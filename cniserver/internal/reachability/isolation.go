// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
)

// testIsolation tests the members that may be cut off although their segment works.
func (m *Monitor) testIsolation(ctx context.Context, s *segment) {
	var tests panics.Group
	for _, suspect := range m.dueMembers(s, func(each *member) *suspicion { return &each.isolation }) {
		tests.Go(func() {
			finding := m.findIsolation(ctx, s, suspect)
			m.withMember(s, suspect.workload, func(tested *member) { s.recordIsolation(time.Now(), tested, finding) })
		})
	}
	tests.Wait()
}

// findIsolation returns why the site doesn't answer a member while it answers others, or "".
func (m *Monitor) findIsolation(ctx context.Context, s *segment, suspect member) string {
	var b background
	var isSegmentSilent bool
	m.locked(func() {
		b = s.backgroundOf(suspect.workload)
		isSegmentSilent = s.last != nil && s.last.Reply != outcome.Passed
	})
	isPointless := isSegmentSilent && !suspect.isolation.hasFailed
	if isPointless || s.on.IsRouted() || !suspect.canSend() || !suspect.nextHop.IsValid() {
		return ""
	}
	if b.wasCutOff && !m.maySendFor(ctx, suspect.workload, b) {
		return suspect.isolation.finding
	}
	result := m.isAnswered(ctx, suspect.workload, once)
	if result == outcome.Passed {
		return ""
	}
	if result == outcome.Untested || suspect.isolation.finding != "" {
		return suspect.isolation.finding
	}
	e, err := m.examine(ctx, suspect.workload, b)
	if err != nil || e.Reply == outcome.Passed {
		return ""
	}
	if e.Neighbor != outcome.Passed {
		m.locked(func() { s.examineSoon(time.Now()) })
		return ""
	}
	return findingOf(e)
}

// findingOf returns the message about a workload that is unreachable, or else "".
func findingOf(e examination) string {
	if j := assess.JudgeSite(e.SiteObservation); j.Verdict == sitereport.Unreachable {
		return j.Message()
	}
	return ""
}

// recordIsolation notes the result of a member's test. The first member that is cut off makes all others suspects.
func (s *segment) recordIsolation(now time.Time, tested *member, finding string) {
	isFirst := !slices.ContainsFunc(slices.Collect(maps.Values(s.members)), func(m *member) bool { return m.isolation.finding != "" })
	tested.isolation.record(now, finding)
	if !isFirst || tested.isolation.finding == "" {
		return
	}
	for _, other := range s.members {
		other.isolation.raise(now)
	}
}
