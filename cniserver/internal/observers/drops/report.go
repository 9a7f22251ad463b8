// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// After a problem has ended, the entry gets no other for firstProblemPause. That doubles each time up to longestProblemPause,
// so drops that come and go cause few writes.
const firstProblemPause, longestProblemPause = time.Minute, 30 * time.Minute

// problem is the one problem that drops cause in an attachment's entry. Its text doesn't follow later samples.
type problem struct {
	// reason is "" while there is no problem.
	reason   dropreason.Reason
	recorded entryproblem.Problem
	// ended counts the earlier problems, and notBefore is when the next may begin.
	ended     int
	notBefore time.Time
}

// event is an Event that is due. mac is the further MAC address that it is about, or "".
type event struct{ reason, mac, message string }

// report brings an attachment's metrics, problem and Events up to date.
func (m *Monitor) report(ctx context.Context, a state.Attachment) error {
	if a.State != state.Live {
		return nil
	}
	m.readClusterNetwork(a)
	p := m.portOf(a)
	var events []event
	m.update(a, func(w *watch) {
		now := time.Now()
		w.history.prune(now, p)
		w.isReportDue = false
		m.exportCounts(now, a, w.history)
		m.updateProblem(now, p, w)
		events = m.takeEvents(now, p, w.history)
	})
	if m.cfg.IsTurnedOff {
		return nil
	}
	for _, e := range events {
		m.cfg.Event(ctx, a, e.mac, corev1.EventTypeWarning, e.reason, e.message)
	}
	return nil
}

// takeEvents returns the Events that are due, and notes them as recorded.
func (m *Monitor) takeEvents(now time.Time, p port, h history) (events []event) {
	for _, reason := range h.settled(now) {
		r := h[reason]
		if r.hasEvent || !droprules.IsWorthEvent(reason, r.isLasting(now)) {
			continue
		}
		sample := r.newest()
		if _, decides := m.cfg.Guests.DecisionOn(p.Attachment, sample); decides {
			continue
		}
		r.hasEvent = true
		eventReason, message := droprules.DropNotice(m.dropOf(now, p, reason, r))
		e := event{reason: eventReason, message: fmt.Sprintf("network %s: %s", p.Network, message)}
		if mac := cmp.Or(sample.ARPSenderMAC, sample.SourceMAC); mac != p.MAC {
			e.mac = mac
		}
		events = append(events, e)
	}
	return events
}

// updateProblem keeps a problem for as long as drops are an outage.
func (m *Monitor) updateProblem(now time.Time, p port, w *watch) {
	outages := slices.DeleteFunc(w.history.lasting(now), func(reason dropreason.Reason) bool {
		return droprules.DropImpact(evidence.Drop{Reason: string(reason), Facts: p.factsOf(now, reason, w.history[reason])}) != finding.Outage
	})
	switch old := w.problem; {
	case old.reason != "" && !slices.Contains(outages, old.reason):
		w.problem = problem{ended: old.ended + 1, notBefore: now.Add(backoff.Delay(firstProblemPause, longestProblemPause, old.ended))}
	case old.reason == "" && len(outages) > 0 && !now.Before(old.notBefore):
		reason := outages[0]
		w.problem.reason = reason
		w.problem.recorded.Reason, w.problem.recorded.Message = droprules.DropNotice(m.dropOf(now, p, reason, w.history[reason]))
	}
}

// Problems returns the problem of an attachment whose drops are an outage. It returns none if another fault has been found, because the
// drops may then be a consequence, which is not worth another write.
func (m *Monitor) Problems(_ context.Context, a state.Attachment, found []entryproblem.Problem) (problems []entryproblem.Problem) {
	if slices.ContainsFunc(found, func(p entryproblem.Problem) bool { return !p.Advisory }) {
		return nil
	}
	m.update(a, func(w *watch) {
		if w.problem.reason != "" {
			problems = []entryproblem.Problem{w.problem.recorded}
		}
	})
	return problems
}

// Trace returns all that is remembered of an attachment's drops. The result is never nil.
func (m *Monitor) Trace(ctx context.Context, a state.Attachment) []evidence.Drop {
	m.readFiltered(a)
	m.readInbound(ctx, a)
	m.readClusterNetwork(a)
	p := m.portOf(a)
	drops := []evidence.Drop{}
	m.update(a, func(w *watch) {
		now := time.Now()
		w.history.prune(now, p)
		for _, reason := range w.history.settled(now) {
			drops = append(drops, droprules.DescribeDrop(m.dropOf(now, p, reason, w.history[reason]), nil))
		}
	})
	return drops
}

// IsUnsettled reports whether Trace has left out recent drops, because they may turn out to be harmless.
func (m *Monitor) IsUnsettled(a state.Attachment) (is bool) {
	m.update(a, func(w *watch) {
		now := time.Now()
		is = len(w.history.settled(now)) < len(w.history) || now.Sub(w.inbound.excusedAt) < countInterval
	})
	return is
}

func newFrameCounter() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "ovn_dhcp_ipam_node_dropped_frames_total",
		Help: "Frames that port security or the node's filters have dropped. Some drops go uncounted when a workload floods the network.",
	}, []string{"physical_network", "reason"})
}

// FrameCounter returns the metric of dropped frames.
func (m *Monitor) FrameCounter() prometheus.Collector { return m.frames }

// LastingDrops returns the metric of the attachments whose drops last.
func (m *Monitor) LastingDrops() prometheus.Collector {
	return metrics.NewCensus("ovn_dhcp_ipam_node_dropping_attachments", "Pod interfaces whose frames keep being dropped.",
		[]string{"physical_network", "reason"}, func(one func(...string)) {
			m.cfg.Attachments.Survey(func(a state.Attachment) {
				m.update(a, func(w *watch) {
					for _, reason := range w.history.lasting(time.Now()) {
						one(a.Segment().Label(), string(reason))
					}
				})
			})
		})
}

// createSeries starts the counts of an attachment's network at zero. Prometheus sees no increase in a series' first value.
func (m *Monitor) createSeries(a state.Attachment) {
	for _, reason := range dropreason.All() {
		m.frames.WithLabelValues(a.Segment().Label(), string(reason))
	}
}

// exportCounts adds an attachment's new drops to the metric.
func (m *Monitor) exportCounts(now time.Time, a state.Attachment, h history) {
	for _, reason := range h.settled(now) {
		r := h[reason]
		m.frames.WithLabelValues(a.Segment().Label(), string(reason)).Add(float64(r.frames - r.exported))
		r.exported = r.frames
	}
}
