// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package metrics registers the metrics of the parts of a daemon, and has a gauge that is counted
// only when Prometheus asks for it. No label takes a value that a tenant can choose.
package metrics

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

// Register registers collectors. It does nothing if with is nil.
func Register(with prometheus.Registerer, all ...prometheus.Collector) error {
	if with == nil {
		return nil
	}
	for _, c := range all {
		if err := with.Register(c); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	return nil
}

// Census is a gauge that says how many of something exist, by labels. It is counted anew each time
// that Prometheus asks.
type Census struct {
	opts   prometheus.GaugeOpts
	labels []string
	count  func(one func(labels ...string))
}

// NewCensus returns a Census. count calls one for each thing that exists, with a value for each
// label. It may be called at any time, also concurrently.
func NewCensus(name, help string, labels []string, count func(one func(labels ...string))) *Census {
	return &Census{prometheus.GaugeOpts{Name: name, Help: help}, labels, count}
}

// Describe implements prometheus.Collector.
func (c *Census) Describe(to chan<- *prometheus.Desc) {
	prometheus.NewGaugeVec(c.opts, c.labels).Describe(to)
}

// Collect implements prometheus.Collector.
func (c *Census) Collect(to chan<- prometheus.Metric) {
	found := prometheus.NewGaugeVec(c.opts, c.labels)
	c.count(func(labels ...string) { found.WithLabelValues(labels...).Inc() })
	found.Collect(to)
}
