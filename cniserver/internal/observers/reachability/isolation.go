// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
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
		if isSubnetSilent && (suspect.isolation.hasFailed || suspect.isAskedInVain(time.Now())) {
			isSubnetSilent = !s.replacePeer(&suspect.workload, &b)
		}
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
	if result == outcome.Untested || suspect.isolation.isConfirmed() && (!isSubnetSilent || b.known.HasAnswered) {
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

// replacePeer changes a workload's test so that it asks the host that answers another member in place of the silent peer, and
// compares the workload with that member. It reports whether there is such a host.
func (s *subnet) replacePeer(w *workload, b *background) bool {
	e := s.last
	if !e.Responder.IsValid() {
		e = s.accepted
	}
	if e == nil || !e.Responder.IsValid() || e.sender == w.Key() || s.members[e.sender] == nil {
		return false
	}
	answered := s.members[e.sender].workload
	w.nextHop, answered.nextHop = e.Responder, e.Responder
	b.peer, b.neighbors = e.responder, []workload{answered}
	b.known.Peer, b.known.PeerRole, b.known.HasAnswered = e.Responder, "", true
	return true
}

// suspectUnanswered has the members tested that a neighbor has asked for in vain, once the site answers another member. That
// answer says nothing about them. The examination that has found the neighbor silent counts as their first failed test.
// It reports whether there are such members.
func (s *subnet) suspectUnanswered(now time.Time, e examination) (hasSuspects bool) {
	if s.last == nil || s.last.Caller != outcome.Failed || e.Reply == outcome.Passed || !e.Responder.IsValid() {
		return false
	}
	for key, m := range s.members {
		if key != e.sender && m.isAskedInVain(now) {
			m.isolation.hasFailed, m.isolation.due = true, now
			hasSuspects = true
		}
	}
	return hasSuspects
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

// Only ICMP crosses the router of a layer2 network, and a policy may drop that for some workloads. So while the site doesn't answer
// the present sender, the others are tried. A failure is no problem of the workload, and only ranks it last as a sender.

// lacksRoutedSender reports whether the site is silent on a layer2 network, without any other sign of an outage.
func (s *subnet) lacksRoutedSender() bool {
	return s.on.IsRouted() && s.last != nil && s.last.Reply == outcome.Failed && siterules.Judge(s.last.Observation).Verdict == sitereport.Unknown
}

// tryOtherSenders rejects a member as the sender, and makes those due that haven't failed yet.
func (s *subnet) tryOtherSenders(now time.Time, rejected *member) {
	rejected.isolation = suspicion{hasFailed: true, tested: now}
	for _, m := range s.members {
		if !m.isolation.hasFailed {
			m.isolation.raise(now)
		}
	}
}

// retryOneSender makes the member due that was tried longest ago, since policies change.
func (s *subnet) retryOneSender(now time.Time) {
	others := slices.DeleteFunc(slices.Collect(maps.Values(s.members)), func(m *member) bool { return m.Key() == s.last.sender })
	if len(others) > 0 {
		slices.MinFunc(others, func(a, b *member) int { return a.isolation.tested.Compare(b.isolation.tested) }).isolation.due = now
	}
}

func (m *Monitor) tryAsRoutedSender(ctx context.Context, s *subnet, candidate member) {
	var isNeeded bool
	var b background
	m.locked(func() {
		isNeeded = s.lacksRoutedSender()
		b = s.backgroundOf(candidate.workload)
	})
	result := outcome.Untested
	if isNeeded && candidate.canSend() && candidate.nextHop.IsValid() && (!b.wasCutOff || m.maySendFor(ctx, candidate.workload, b)) {
		result = m.isAnswered(ctx, candidate.workload, once)
	}
	m.withMember(s, candidate.workload, func(tested *member) {
		tested.isolation.due = time.Time{}
		if isNeeded {
			tested.isolation = suspicion{hasFailed: result != outcome.Passed, tested: time.Now()}
		}
		if result == outcome.Passed {
			s.provenSender = tested.Key()
			s.examineSoon(time.Now())
		}
	})
}
