// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
)

// loopMetrics measures the loop's work.
type loopMetrics struct {
	rounds, delays prometheus.Histogram
	reported       *prometheus.CounterVec
	problems       *prometheus.GaugeVec
	floodRepairs   prometheus.Counter
	claims         *prometheus.CounterVec

	nodeAttachments *prometheus.GaugeVec
}

func newLoopMetrics() loopMetrics {
	return loopMetrics{
		rounds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "ovn_dhcp_ipam_controller_reconcile_duration_seconds",
			Help:    "Time that the controller takes to process a batch of changes and to write the northbound database.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}),
		delays: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "ovn_dhcp_ipam_controller_event_duration_seconds",
			Help:    "Time from when the controller learns of a change until OVN's northbound database is up to date.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}),
		floodRepairs: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_controller_flood_repairs_total",
			Help: "Times that the controller made ovn-northd recompute because a port received no broadcasts.",
		}),
		claims: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_controller_adoption_claims_total",
			Help: "Requests to reserve a guest's static address for its VM, by result: granted or rejected.",
		}, []string{"result"}),
		reported: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_controller_problems_total",
			Help: "Problems of Kubernetes objects, counted when they begin or change.",
		}, []string{"kind", "reason"}),
		nodeAttachments: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_controller_node_attachments",
			Help: "Pod interfaces on DHCP networks on each node, without those of terminating pods.",
		}, []string{bynetwork.NodeLabel}),
		problems: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_controller_problems",
			Help: "Kubernetes objects that have a problem now.",
		}, []string{"kind", "reason"}),
	}
}

// register registers the controller's metrics; with may be nil.
func (c *Controller) register(with prometheus.Registerer) error {
	if err := c.loop.panics.Register(with); err != nil {
		return err
	}
	if _, err := metrics.Dependencies(with); err != nil {
		return err
	}
	m := c.loop.metrics
	return metrics.Register(with, m.rounds, m.delays, m.reported, m.problems, m.floodRepairs, m.claims, c.loop.state.Metrics(), c.loop.state.AdoptionMetrics(),
		c.loop.zoneMetric(), c.loop.unpublishedLeasesMetric(), m.nodeAttachments, bynetwork.NewFindings("controller", c.loop.listFindings),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_controller_leading",
			Help: "Whether this controller is the leader, and keeps up with writing OVN's northbound database: 1 or 0.",
		}, func() float64 {
			if c.loop.checkInStep(stuckLag) == nil {
				return 1
			}
			return 0
		}))
}

// zoneMetric returns the gauge by which an alert finds a zone without a controller.
func (l *loop) zoneMetric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "ovn_dhcp_ipam_controller_zone_synced",
		Help:        "Whether this controller keeps the northbound database of its OVN zone up to date: 1 or 0.",
		ConstLabels: prometheus.Labels{"ovn_zone": l.zone.name},
	}, func() float64 {
		if l.checkInStep(stuckLag) == nil && l.dependencies.States().Only(dependency.APIRead, dependency.Node).Err() == nil {
			return 1
		}
		return 0
	})
}

// unpublishedLeasesMetric returns the gauge by which an alert finds stored leases that the Kubernetes API rejects.
func (l *loop) unpublishedLeasesMetric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ovn_dhcp_ipam_controller_unpublished_leases",
		Help: "Changed DHCP leases of VMs that the controller has not yet saved in the Kubernetes API.",
	}, func() float64 {
		if l.publishing.store == nil {
			return 0
		}
		return float64(l.publishing.store.Unwritten())
	})
}

// ended records how long a round took and, if it has written something, the time since its first event.
func (m loopMetrics) ended(began, event time.Time, wrote bool) {
	m.rounds.Observe(time.Since(began).Seconds())
	if wrote && !event.IsZero() {
		m.delays.Observe(time.Since(event).Seconds())
	}
}
