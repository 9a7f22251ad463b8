// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"errors"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"github.com/prometheus/client_golang/prometheus"

	register "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
)

// metrics counts what happens in the sessions with one database. If it is nil, it counts nothing.
type metrics struct {
	connected    prometheus.Gauge
	sessions     prometheus.Counter
	transactions *prometheus.HistogramVec
	operations   *prometheus.CounterVec
}

// newMetrics registers the metrics of a database. with may be nil.
func newMetrics(with prometheus.Registerer, database string) (*metrics, error) {
	of := prometheus.Labels{"database": database}
	m := &metrics{
		connected: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_ovsdb_connected", ConstLabels: of,
			Help: "Whether the daemon is connected to the OVN or Open vSwitch database, and has read its contents: 1 or 0.",
		}),
		sessions: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_ovsdb_sessions_total", ConstLabels: of,
			Help: "Connections that the daemon has opened to the OVN or Open vSwitch database.",
		}),
		transactions: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "ovn_dhcp_ipam_ovsdb_transaction_duration_seconds", ConstLabels: of,
			Help:    "Time from sending a transaction to the server's answer, by result: committed, refused or lost.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8),
		}, []string{"result"}),
		operations: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ovn_dhcp_ipam_ovsdb_operations_total", ConstLabels: of,
			Help: "Operations in committed transactions, by table.",
		}, []string{"table", "operation"}),
	}
	return m, register.Register(with, m.connected, m.sessions, m.transactions, m.operations)
}

// begin notes that a session has begun, and end that it has ended.
func (m *metrics) begin() (end func()) {
	if m == nil {
		return func() {}
	}
	m.sessions.Inc()
	m.connected.Set(1)
	return func() { m.connected.Set(0) }
}

// transacted notes a transaction that has ended.
func (m *metrics) transacted(ops []libovsdb.Operation, took time.Duration, err error) {
	if m == nil {
		return
	}
	result := "committed"
	if _, refused := errors.AsType[*Refusal](err); refused {
		result = "refused"
	} else if err != nil {
		result = "lost"
	}
	m.transactions.WithLabelValues(result).Observe(took.Seconds())
	if err != nil {
		return
	}
	for _, op := range ops {
		m.operations.WithLabelValues(op.Table, op.Op).Inc()
	}
}
