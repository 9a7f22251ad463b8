// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// serverMetrics are the metrics of CNI calls, their steps, and Events.
type serverMetrics struct {
	calls, steps *prometheus.HistogramVec
	events       *prometheus.CounterVec
}

// durations are the buckets of the histograms, in seconds.
var durations = []float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 20, 45}

func newServerMetrics() serverMetrics {
	return serverMetrics{
		calls: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "ovn_dhcp_ipam_node_cni_duration_seconds", Buckets: durations,
			Help: "Duration of CNI calls; code 0 is success.",
		}, []string{"command", "code"}),
		steps: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "ovn_dhcp_ipam_node_step_duration_seconds", Buckets: durations,
			Help: "Time of each step of attaching a pod (action do) or detaching it (action undo).",
		}, []string{"action", "step"}),
		events: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_node_events_total",
			Help: "Events on the node's pods, by type and reason.",
		}, []string{"type", "reason"}),
	}
}

// registerMetrics registers the server's metrics, and those that are read from its components. Leases are counted by physical
// network: administrators define these, while tenants can create any number of networks.
func (s *Server) registerMetrics(with prometheus.Registerer) error {
	if err := metrics.Register(with, s.hooks.Metrics...); err != nil {
		return err
	}
	return metrics.Register(with, s.metrics.calls, s.metrics.steps, s.metrics.events, s.portLimit, s.infoMetric(),
		metrics.NewCensus("ovn_dhcp_ipam_node_disabled_observers", "Always 1, for each observer that is turned off on the node.",
			[]string{"observer"}, func(one func(...string)) {
				for _, name := range s.disabled {
					one(string(name))
				}
			}),
		metrics.NewCensus("ovn_dhcp_ipam_node_attachments", "Interfaces of the node's pods on DHCP networks, by state: adding (being set up), live (in use) or leaving (being removed).",
			[]string{"state"}, func(one func(...string)) {
				s.attachments.Survey(func(a state.Attachment) {
					one(a.State)
				})
			}),
		metrics.NewCensus("ovn_dhcp_ipam_node_leases", "Leases of the node's pods and VMs, by state: bound (in use), open (port security doesn't enforce the address yet) or lost.",
			[]string{"physical_network", "state"}, func(one func(...string)) {
				s.attachments.Survey(func(a state.Attachment) {
					if a.State == state.Live {
						one(a.Segment().Label(), s.leaseState(a))
					}
				})
			}),
		metrics.NewCensus("ovn_dhcp_ipam_node_unfiltered_attachments", "Pod interfaces that lack some of the node's nftables rules.",
			[]string{"physical_network"}, func(one func(...string)) {
				s.attachments.Survey(func(a state.Attachment) {
					if s.filters.Failure(a.Key()) != nil {
						one(a.Segment().Label())
					}
				})
			}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_node_waiting_adds",
			Help: "Pod interfaces that are queued for creation while the node starts other pods.",
		}, func() float64 { return float64(s.attacher.WaitingAdds()) }))
}

// infoMetric returns the gauge by which alerts name a node, and find one without a daemon.
func (s *Server) infoMetric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "ovn_dhcp_ipam_node_info",
		Help:        "Always 1; the label names the node on which the daemon runs.",
		ConstLabels: prometheus.Labels{bynetwork.NodeLabel: s.cfg.NodeName},
	}, func() float64 { return 1 })
}

// leaseState returns the state of a live attachment's lease. A pod without IPv4 has lost it with its last IPv6 address.
func (s *Server) leaseState(a state.Attachment) string {
	e := s.syncer.ExpectedEntry(a)
	if a.LacksIPv6() || leaserules.HasLostLease(e) && !state.HasAdoptedIPv4(a.Adoption) {
		return podnet.StateLost
	}
	return e.DHCP.State
}

// observeCall records a CNI call that has ended.
func (m serverMetrics) observeCall(command string, took time.Duration, err error) {
	if !slices.Contains([]string{"ADD", "DEL", "CHECK", "GC", "STATUS"}, command) {
		command = "unknown"
	}
	code := uint(0)
	if err != nil {
		code = cnierr.Convert(err).Code
	}
	m.calls.WithLabelValues(command, strconv.FormatUint(uint64(code), 10)).Observe(took.Seconds())
}
