// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Result is what an attachment's entry should say.
type Result struct {
	sitereport.Report
	// Problem has no reason if there is none.
	Problem entryproblem.Problem
}

// ResultOf returns the result for an attachment. Until its subnet has been measured, ok is false and the verdict is unknown.
func (m *Monitor) ResultOf(a state.Attachment) (r Result, ok bool) {
	r.Verdict = sitereport.Unknown
	m.update(a, func(s *subnet, found *member) {
		if s.accepted != nil {
			r = s.resultOf(found)
			ok = true
		}
	})
	return r, ok
}

// CurrentVerdict returns the verdict on which an ADD may rely when it explains a silent DHCP server.
func (m *Monitor) CurrentVerdict(a state.Attachment) (sitereport.Verdict, entryproblem.Problem) {
	r, _ := m.ResultOf(a) // Until the first measurement, the verdict is unknown.
	if r.Verdict == sitereport.Reachable && m.MayBeOutdated(a) {
		return sitereport.Unknown, r.Problem
	}
	return r.Verdict, r.Problem
}

// HasAnsweredSince reports whether an attachment's next hop has answered a workload's address after some time, and nothing suggests
// that it ignores this one.
func (m *Monitor) HasAnsweredSince(a state.Attachment, since time.Time) (has bool) {
	m.update(a, func(s *subnet, found *member) {
		isSuspect := !found.isolation.due.IsZero() || found.isolation.hasFailed
		has = s.lastMeasured.After(since) && s.last != nil && s.last.Reply == outcome.Passed && !s.last.FromNode && !isSuspect
	})
	return has
}

func (s *subnet) resultOf(m *member) (r Result) {
	isAskedInVain := m.isAskedInVain(time.Now())
	r.Verdict, r.Problem = siterules.JudgeWorkload(siterules.WorkloadProbes{
		Subnet: s.accepted.Observation, MTU: m.mtu, HasOwnPeer: m.hasOwnPeer(), CanSend: m.source.IsValid(), LacksRoute: m.lacksRoute, IsAskedInVain: isAskedInVain,
		Isolation: m.isolation.problem, Conflict: m.conflictProblem(time.Now()), Server: s.serverProblem(m),
	})
	r.Verdict, r.Problem = siterules.GivenSilence(r.Verdict, r.Problem, m.silence.problem)
	if isAskedInVain && r.Problem.Reason == podevent.SiteUnreachable && s.isOutageKnownOnlyFromNeighbor() {
		r.Problem.Caller = cmp.Or(m.published.Problem.Caller, s.unansweredNeighbor.from)
	}
	r.IgnoresProbes = r.Verdict != sitereport.Unknown && m.IsVM() && (s.answersStrangers == outcome.Failed || s.accepted.Reply != outcome.Passed)
	r.NeverAnswered = r.Verdict != sitereport.Unknown && m.peer().IsValid() && !s.hasAnsweredItself && !s.accepted.HasAnswered && !s.answersSource
	if r.Verdict == sitereport.Unreachable && r.Problem.Reason == podevent.LargePacketsLost {
		r.PassedBefore = s.accepted.PassedBefore
	}
	return r
}

// ReportFor returns the report with which an ADD writes its entry, so that a healthy pod costs no further write. Until the first
// measurement, a second later, the site's reply to the ADD stands in for it.
func (m *Monitor) ReportFor(a *state.Add) sitereport.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := workloadOf(state.Port{Attachment: a.Attachment, Lease: a.Lease})
	s := m.subnetFor(w)
	switch {
	case s != nil && s.accepted != nil:
		if r := s.resultOf(&member{workload: w}); r.Verdict == sitereport.Reachable {
			return r.Report
		}
	case a.NextHopAnswered, a.Lease.Server.IsValid() && a.LeasesIPv4() && !a.Offline && !a.Guest.Migrating:
		return sitereport.Report{Verdict: sitereport.Reachable}
	}
	return sitereport.Report{Verdict: sitereport.Unknown}
}

// event is an Event that is due. One about a subnet has any of its attachments.
type event struct {
	state.Attachment
	isAboutSubnet              bool
	eventType, reason, message string
}

// publish passes on the results that have changed.
func (m *Monitor) publish(ctx context.Context, s *subnet) {
	var changed []string
	var events []event
	m.locked(func() { changed, events = s.takeChanges() })
	for _, key := range changed {
		m.cfg.Changed(key)
	}
	for _, e := range events {
		if !e.isAboutSubnet || m.cfg.NodeEvent == nil {
			m.cfg.Pods.Event(ctx, e.Attachment, e.eventType, e.reason, e.message)
			continue
		}
		message := plaintext.Line(e.message)
		err := m.cfg.NodeEvent(ctx, m.cfg.Node, e.eventType, e.reason, message)
		m.cfg.Log.Log(ctx, podapi.LogLevel(e.eventType), "event on the node", "reason", e.reason, "message", message, "err", err)
	}
}

// takeChanges returns the members whose results have changed since the last call. A fault of the subnet has one Event for them all.
func (s *subnet) takeChanges() (changed []string, events []event) {
	if s.accepted == nil || len(s.members) == 0 {
		return nil, nil
	}
	var anyMember state.Attachment
	for key, m := range s.members {
		anyMember = m.Attachment
		r := s.resultOf(m)
		if r == m.published {
			continue
		}
		if r.Problem.IsOwn && r.Problem.Reason != m.published.Problem.Reason {
			events = append(events, event{m.Attachment, false, corev1.EventTypeWarning, r.Problem.Reason, fmt.Sprintf("network %s: %s", m.Network, r.Problem.Message)})
		}
		m.published = r
		changed = append(changed, key)
	}
	return changed, slices.Concat(events, s.takeNodeEvents(anyMember), s.segment.takeServersEvent())
}

// takeServersEvent returns the one Event that is due if two DHCP servers differ, and no workload is to blame.
func (g *segment) takeServersEvent() []event {
	var due *member
	for _, s := range g.subnets {
		for _, m := range s.members {
			switch p := m.published.Problem; {
			case p.Reason != podevent.DHCPServersDiffer || p.IsOwn:
			case p.Message == g.serversWarning:
				return nil
			default:
				due = m
			}
		}
	}
	if due == nil {
		g.serversWarning = ""
		return nil
	}
	g.serversWarning = due.published.Problem.Message
	return []event{{due.Attachment, true, corev1.EventTypeWarning, podevent.DHCPServersDiffer, fmt.Sprintf("%s: %s", due.Segment(), g.serversWarning)}}
}

// takeNodeEvents returns the Events for a change of the subnet's judgement. An outage that gives way to a note has ended too.
func (s *subnet) takeNodeEvents(anyMember state.Attachment) (events []event) {
	j := siterules.Judge(s.accepted.Observation)
	add := func(eventType, reason, message string) {
		events = append(events, event{anyMember, true, eventType, reason, fmt.Sprintf("%s: %s", s.on, message)})
	}
	hasImproved := s.warned.Reason != "" && j.Reason == "" || s.warned.IsHarmful() && !j.IsHarmful()
	if hasImproved && j.Verdict == sitereport.Reachable {
		message := j.Evidence
		if j.Reason != "" {
			message = "the physical network answers again, and only the note " + j.Reason + " remains"
		}
		add(corev1.EventTypeNormal, podevent.SiteReachable, message)
		s.warned = siterules.Judgement{}
	}
	if j.Reason != "" && (j.Reason != s.announced.Reason || j.IsAdvisory != s.announced.IsAdvisory) {
		s.warned = j
		if !slices.ContainsFunc(s.siblings(), func(other *subnet) bool { return other.announced.Evidence == j.Evidence }) {
			add(corev1.EventTypeWarning, j.Reason, j.Message())
		}
	}
	s.announced = j
	return events
}
