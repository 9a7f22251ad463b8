// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Result is what an attachment's entry should say.
type Result struct {
	sitereport.Report
	// Problem has no reason if there is none.
	Problem entryproblem.Problem
}

// ResultOf returns the result for an attachment. Until its segment has been measured, ok is false and the verdict is unknown.
func (m *Monitor) ResultOf(a state.Attachment) (r Result, ok bool) {
	r.Verdict = sitereport.Unknown
	ok = m.cfg.OnlyOnRequest
	m.update(a, func(s *segment, found *member) {
		if s.accepted != nil {
			r = s.resultOf(found)
			ok = true
		}
	})
	return r, ok
}

func (s *segment) resultOf(m *member) Result {
	j := s.judge(m)
	r := Result{Report: sitereport.Report{Verdict: j.Verdict}}
	r.IgnoresProbes = j.Verdict != sitereport.Unknown && m.IsVM() && (s.answersStrangers == outcome.Failed || s.accepted.Reply != outcome.Passed)
	if j.Verdict == sitereport.Unreachable && j.Reason == podevent.LargePacketsLost {
		r.PassedBefore = s.accepted.PassedBefore
	}
	if j.Reason != "" {
		hasLostGateway := j.Reason == podevent.GatewaySilent && s.hasAnswered
		r.Problem = j.Problem()
		r.Problem.Advisory = j.Verdict == sitereport.Reachable && !hasLostGateway
	}
	return r
}

// ReportFor returns the report with which an ADD writes its entry, so that a healthy pod costs no further write. Until the first
// measurement, a second later, the site's reply to the ADD stands in for it.
func (m *Monitor) ReportFor(a *state.Add) sitereport.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.segments[a.Segment()]
	switch {
	case m.cfg.OnlyOnRequest:
	case s != nil && s.accepted != nil:
		if r := s.resultOf(&member{workload: workloadOf(state.Port{Attachment: a.Attachment, Lease: a.Lease})}); r.Verdict == sitereport.Reachable {
			return r.Report
		}
	case a.NextHopAnswered, a.Lease.Server.IsValid() && a.LeasesIPv4() && !a.Offline && !a.Guest.Migrating:
		return sitereport.Report{Verdict: sitereport.Reachable}
	}
	return sitereport.Report{Verdict: sitereport.Unknown}
}

// event is an Event that is due. One about a segment has any of its attachments.
type event struct {
	state.Attachment
	isAboutSegment             bool
	eventType, reason, message string
}

// publish passes on the results that have changed.
func (m *Monitor) publish(ctx context.Context, s *segment) {
	var changed []string
	var events []event
	m.locked(func() { changed, events = s.takeChanges() })
	for _, key := range changed {
		m.cfg.Changed(key)
	}
	for _, e := range events {
		if !e.isAboutSegment || m.cfg.NodeEvent == nil {
			m.cfg.Pods.Event(ctx, e.Attachment, e.eventType, e.reason, e.message)
			continue
		}
		message := plaintext.Line(e.message)
		err := m.cfg.NodeEvent(ctx, m.cfg.Node, e.eventType, e.reason, message)
		m.cfg.Log.Info("event on the node", "reason", e.reason, "message", message, "err", err)
	}
}

// takeChanges returns the members whose results have changed since the last call. A fault of the segment has one Event for them all.
func (s *segment) takeChanges() (changed []string, events []event) {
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
		isOwn := !s.isCutOff() && (m.isolation.finding != "" || m.conflict.finding != "")
		if isOwn && r.Problem.Reason != m.published.Problem.Reason {
			events = append(events, event{m.Attachment, false, corev1.EventTypeWarning, r.Problem.Reason, fmt.Sprintf("network %s: %s", m.Network, r.Problem.Message)})
		}
		m.published = r
		changed = append(changed, key)
	}
	j := assess.JudgeSite(s.accepted.SiteObservation)
	if j.Reason == s.announced || j.Verdict == sitereport.Unknown {
		return changed, events
	}
	s.announced = j.Reason
	e := event{anyMember, true, corev1.EventTypeWarning, j.Reason, fmt.Sprintf("%s: %s", s.on, j.Message())}
	if j.Reason == "" {
		e.eventType = corev1.EventTypeNormal
		e.reason = podevent.SiteReachable
	}
	return changed, append(events, e)
}
