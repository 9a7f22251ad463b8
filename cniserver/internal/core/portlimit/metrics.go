// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Tenants can choose networks and VLANs, so neither is used as a metric label.
var (
	portsDesc = prometheus.NewDesc("ovn_dhcp_ipam_node_segment_ports",
		"OVN ports that count toward the node's limit per VLAN, on the fullest VLAN of each physical network.", []string{"physical_network"}, nil)
	limitDesc = prometheus.NewDesc("ovn_dhcp_ipam_node_segment_port_limit",
		"How many OVN ports the node can have on one VLAN. With enforced=false, the node warns at the limit, but still starts new pods.", []string{"enforced"}, nil)
)

// collectTimeout is how long a scrape waits for a session with Open vSwitch.
const collectTimeout = 200 * time.Millisecond

// Describe implements prometheus.Collector.
func (g *Gate) Describe(to chan<- *prometheus.Desc) {
	to <- portsDesc
	to <- limitDesc
}

// Collect implements prometheus.Collector.
func (g *Gate) Collect(to chan<- prometheus.Metric) {
	l := g.limit.Load()
	if l.ports > 0 {
		to <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, float64(l.ports), strconv.FormatBool(l.enforced))
	}
	ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
	defer cancel()
	inventory, err := g.cfg.Switch.Inventory(ctx)
	if err != nil {
		return // another metric shows that Open vSwitch doesn't answer
	}
	networks := g.currentNetworks(inventory)
	counts := l.broadcastCosts(networks)
	fullest := map[string]int{}
	for _, n := range networks {
		fullest[n.label] = max(fullest[n.label], counts[n.segment])
	}
	for physicalNetwork, count := range fullest {
		to <- prometheus.MustNewConstMetric(portsDesc, prometheus.GaugeValue, float64(count), physicalNetwork)
	}
}
