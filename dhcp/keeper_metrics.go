// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
)

// keeperMetrics counts what servers answer to a Keeper's clients. Without a Keeper it is nil, and counts nothing.
type keeperMetrics struct {
	naks, declines prometheus.Counter
	renewals       *prometheus.CounterVec
}

// newKeeperMetrics registers the metrics of a Keeper; registry may be nil.
func newKeeperMetrics(registry prometheus.Registerer, k *Keeper) (*keeperMetrics, error) {
	m := &keeperMetrics{
		naks: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_dhcp_naks_total",
			Help: "DHCPNAK messages, with which servers rejected an address.",
		}),
		declines: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_dhcp_declines_total",
			Help: "DHCPDECLINE messages, sent because another host uses the address that the server gave.",
		}),
		renewals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_dhcp_renewals_total",
			Help: "Attempts to renew a lease, by result: prolonged, refused, unanswered, or failed before a server could be asked.",
		}, []string{"result"}),
	}
	for _, result := range []renewalResult{renewalProlonged, renewalRefused, renewalUnanswered, renewalUnsent} {
		m.renewals.WithLabelValues(string(result)) // so that rates start from 0
	}
	return m, metrics.Register(registry, m.naks, m.declines, m.renewals,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_dhcp_pending_releases",
			Help: "DHCP leases that are no longer used, and that the daemon still has to release.",
		}, func() float64 {
			_, pending := k.Keys()
			return float64(len(pending))
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_dhcp_unwritten_leases",
			Help: "Leases that are only in memory, because they can't be written to disk.",
		}, func() float64 { return float64(k.records.Unwritten()) }))
}

// countRejection counts a server's answer if it is a rejection.
func (m *keeperMetrics) countRejection(err error) {
	if _, rejected := errors.AsType[*rejectionError](err); rejected && m != nil {
		m.naks.Inc()
	}
}

func (m *keeperMetrics) countDecline() {
	if m != nil {
		m.declines.Inc()
	}
}

// countRenewal counts an attempt to renew a lease by its result.
func (m *keeperMetrics) countRenewal(result renewalResult) {
	m.renewals.WithLabelValues(string(result)).Inc()
}
