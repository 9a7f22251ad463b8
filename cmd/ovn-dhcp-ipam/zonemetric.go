// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// zoneMetric returns the gauge by which a node daemon says that its zone needs a controller. An alert compares it with the
// controllers' metrics, so a missing controller is noticed without a heartbeat in the Kubernetes API.
func zoneMetric(form installation.Form, node string) prometheus.Collector {
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "ovn_dhcp_ipam_node_zone_info",
		Help: "Always 1; the label names the node's OVN zone. Only nodes with their own OVN databases have this metric.",
	}, []string{"ovn_zone"})
	if form == installation.Interconnect {
		gauge.WithLabelValues(node).Set(1)
	}
	return gauge
}
