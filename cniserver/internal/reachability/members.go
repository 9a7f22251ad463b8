// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Check returns the work that keeps the members of the segments current.
func (m *Monitor) Check() reconcile.Check {
	return reconcile.Check{
		Name: "measure reachability",
		Run: reconcile.Once(func(_ context.Context, a state.Attachment) error {
			m.follow(a.Key())
			return nil
		}),
		DueOnWrite:  func(a state.Attachment) bool { return a.State != state.Adding },
		DueOnSurvey: func(a state.Attachment) bool { return a.IsLive() && !m.cfg.OnlyOnRequest && !m.update(a, nil) },
		Unlocked:    true, WithoutRecord: true,
		Failure: "can't measure whether a pod reaches the site; will retry",
	}
}

// update calls change, unless that is nil, if an attachment is a member of a segment. It reports whether it is.
func (m *Monitor) update(a state.Attachment, change func(*segment, *member)) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.segments[a.Segment()]
	if s == nil || s.members[a.Key()] == nil {
		return false
	}
	if change != nil {
		change(s, s.members[a.Key()])
	}
	return true
}

// follow adds, updates or removes the member of an attachment.
func (m *Monitor) follow(key string) {
	p, isLive := m.cfg.Ports.Live(key)
	isLive = isLive && !m.cfg.OnlyOnRequest && !m.cfg.Ports.Records.IsReplaced(p.Attachment)
	m.mu.Lock()
	defer m.mu.Unlock()
	var hasAnswered bool
	for _, s := range m.segments {
		switch old := s.members[key]; {
		case old == nil:
		case !isLive || old.Sequence != p.Sequence:
			delete(s.members, key)
		case s.on != p.Segment(): // the network has been edited, and a gateway that is silent after that is an outage
			hasAnswered = s.hasAnswered
			delete(s.members, key)
		}
	}
	if isLive {
		s := m.segmentFor(p.Segment())
		s.hasAnswered = s.hasAnswered || hasAnswered
		s.put(time.Now(), workloadOf(p))
	}
}

// segmentFor returns a segment, which it creates if need be. The caller holds m.mu.
func (m *Monitor) segmentFor(on state.Segment) *segment {
	if s := m.segments[on]; s != nil {
		return s
	}
	s := &segment{on: on, members: map[string]*member{}, wake: make(chan struct{}, 1), due: time.Now()}
	m.segments[on] = s
	m.unwatched = append(m.unwatched, s)
	select {
	case m.added <- struct{}{}:
	default:
	}
	return s
}

// put adds or updates a member. A new address is tested, and so is a segment that has got a better sender.
func (s *segment) put(now time.Time, w workload) {
	m := s.members[w.Key()]
	if m == nil {
		s.members[w.Key()] = &member{workload: w, isInherited: true}
		s.offerSender(now, w)
		return
	}
	hasChanged := m.source != w.source || m.exclusive != w.exclusive
	m.workload = w
	if hasChanged {
		m.isolation = suspicion{due: now.Add(settleTime)}
		m.conflict = suspicion{due: now.Add(settleTime)}
		s.offerSender(now, w)
	}
}

func (s *segment) offerSender(now time.Time, w workload) {
	if w.source.IsValid() && (s.last == nil || s.last.FromNode || s.last.Reply == outcome.Passed && w.mtu > s.last.MTU) {
		s.measureSoon(now)
	}
	s.wakeUp()
}

// Added takes note of what a successful ADD has found out.
func (m *Monitor) Added(a *state.Add) {
	m.follow(a.Key())
	m.update(a.Attachment, func(s *segment, added *member) {
		now := time.Now()
		s.lastAdd = now
		added.isInherited = false
		added.conflict.raise(now)
		switch {
		case s.on.IsRouted():
			s.hasAnswered = s.hasAnswered || a.Guest.SourceReachesSite
		case !a.NextHopAnswered:
			added.isolation.raise(now)
		case s.isCutOff() || !s.hasAnswered:
			s.hasAnswered = true
			s.measureSoon(now)
		}
		s.wakeUp()
	})
}

// OnPodUpdate takes over what the previous daemon has written into a pod's entries, so that a restart forgets no outage.
func (m *Monitor) OnPodUpdate(pod *corev1.Pod) {
	for _, a := range m.cfg.Ports.Records.OfPod(pod) {
		if a.Sequence > m.lastInherited {
			continue
		}
		m.follow(a.Key())
		m.update(a, func(s *segment, old *member) {
			if old.isInherited {
				annotation := m.cfg.Pods.Annotation().Value(pod)
				s.inherit(time.Now(), old, sitereport.ReportIn(annotation, a.NADKey), entryproblem.Node.Read(annotation)[a.NADKey].Problems)
			}
		})
	}
}

func (s *segment) inherit(now time.Time, m *member, report sitereport.Report, problems []entryproblem.Problem) {
	m.isInherited = false
	s.hasAnswered = s.hasAnswered || report.Verdict != sitereport.Unknown
	if report.PassedBefore > s.sizes.byAnyProbe {
		s.sizes = sizeHistory{byPing: report.PassedBefore, byAnyProbe: report.PassedBefore}
		s.examineSoon(now)
	}
	for _, p := range problems {
		switch p.Reason {
		case podevent.SiteUnreachable:
			s.wasCutOff = true
			m.isolation.raise(now)
		case podevent.DuplicateAddress:
			m.conflict = suspicion{due: now, hasFailed: true, finding: p.Message}
		}
	}
	s.wakeUp()
}
