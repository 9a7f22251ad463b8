// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
)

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
	for _, reason := range droprules.DropReasons() {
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
