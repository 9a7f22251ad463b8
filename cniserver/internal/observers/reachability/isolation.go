// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// testIsolation tests the members that may be cut off although their subnet works. During an import, the guests in audit mode
// first adopt their addresses, since that changes nothing for their traffic.
func (m *Monitor) testIsolation(ctx context.Context, s *subnet) {
	isImporting := m.prober.HasBacklog()
	isolationOf := func(each *member) *suspicion {
		if isImporting && each.IsAudited() && !each.isolation.hasFailed {
			return &suspicion{}
		}
		return &each.isolation
	}
	var tests panics.Group
	for _, suspect := range m.dueMembers(s, isolationOf) {
		tests.Go(func() {
			if s.on.IsRouted() {
				m.tryAsRoutedSender(ctx, s, suspect)
				return
			}
			problem := m.findIsolation(ctx, s, suspect)
			m.withMember(s, suspect.workload, func(tested *member) { s.recordIsolation(time.Now(), tested, problem) })
		})
	}
	tests.Wait()
}

// findIsolation returns why the site doesn't answer a member while it answers others.
func (m *Monitor) findIsolation(ctx context.Context, s *subnet, suspect member) (none entryproblem.Problem) {
	var b background
	var isSubnetSilent bool
	m.locked(func() {
		b = s.backgroundOf(suspect.workload)
		isSubnetSilent = s.last != nil && s.last.Reply != outcome.Passed
	})
	isPointless := isSubnetSilent && !suspect.isolation.hasFailed
	if isPointless || !suspect.canSend() || !suspect.nextHop.IsValid() {
		return none
	}
	if b.wasCutOff && !m.maySendFor(ctx, suspect.workload, b) {
		return suspect.isolation.problem
	}
	result := m.isAnswered(ctx, suspect.workload, once)
	if result == outcome.Passed {
		return none
	}
	if result == outcome.Untested || suspect.isolation.isConfirmed() {
		return suspect.isolation.problem
	}
	e, err := m.examine(ctx, suspect.workload, b)
	if err != nil || e.Reply == outcome.Passed {
		return none
	}
	if e.Neighbor != outcome.Passed {
		m.locked(func() { s.examineSoon(time.Now()) })
		return none
	}
	return siterules.IsolationProblem(e.Observation)
}

// recordIsolation notes the result of a member's test. The first member that is cut off makes all others suspects.
func (s *subnet) recordIsolation(now time.Time, tested *member, problem entryproblem.Problem) {
	isFirst := !slices.ContainsFunc(slices.Collect(maps.Values(s.members)), func(m *member) bool { return m.isolation.isConfirmed() })
	tested.isolation.recordProblem(now, problem)
	if !isFirst || !tested.isolation.isConfirmed() {
		return
	}
	for _, other := range s.members {
		other.isolation.raise(now)
	}
}
