// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import "github.com/prometheus/client_golang/prometheus"

// newPortGauge returns the gauge that counts the ports in the northbound database.
func newPortGauge() *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "ovn_dhcp_ipam_controller_ports",
		Help: "Ports of pods in the northbound database, by what port security allows: pinned (only their own addresses), dhcp (only DHCP) or open.",
	}, []string{"security"})
}

// security returns the value of the gauge's label for a port.
func (h held) security() string {
	switch {
	case h.open:
		return "open"
	case h.addrs == "":
		return "dhcp"
	}
	return "pinned"
}

// Metrics returns the collector that counts ports. The collector is safe for concurrent use.
func (st *State) Metrics() prometheus.Collector { return st.rows.portGauge }
