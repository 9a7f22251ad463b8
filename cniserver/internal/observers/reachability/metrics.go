// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/problems"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
)

// Metrics returns the gauges of the verdicts. Administrators define the physical networks, while tenants can create any number of
// networks, so the gauge by network has a limited number of series.
func (m *Monitor) Metrics() []prometheus.Collector {
	byNetwork := prometheus.GaugeOpts{
		Name: "ovn_dhcp_ipam_node_network_attachments",
		Help: "Pod interfaces by network, and by whether the physical network answers the node's probes: reachable, unreachable or unknown.",
	}
	return []prometheus.Collector{
		bynetwork.NewCensus(byNetwork, []string{"verdict"}, func(one func(bynetwork.Place, ...string)) {
			m.surveyVerdicts(func(a state.Attachment, verdict string) {
				one(bynetwork.PlaceOf(problems.SubjectOf(m.cfg.Node, a)), verdict)
			})
		}),
		metrics.NewCensus("ovn_dhcp_ipam_node_reachability", "Pod interfaces by physical network, and by whether that network answers the node's probes: reachable, unreachable or unknown.",
			[]string{"physical_network", "verdict"}, func(one func(...string)) {
				m.surveyVerdicts(func(a state.Attachment, verdict string) { one(a.Segment().Label(), verdict) })
			}),
	}
}

func (m *Monitor) surveyVerdicts(visit func(a state.Attachment, verdict string)) {
	m.cfg.Ports.Records.Survey(func(a state.Attachment) {
		if result, _ := m.ResultOf(a); a.IsLive() {
			visit(a, string(result.Verdict))
		}
	})
}
