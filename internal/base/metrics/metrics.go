// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package metrics registers the metrics of the parts of a daemon, and has a gauge that is counted
// only when Prometheus asks for it. No label takes a value that a tenant can choose.
package metrics

import (
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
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

var dependencyDesc = prometheus.NewDesc("ovn_dhcp_ipam_dependency_up",
	"Whether the daemon can use a service that it needs, such as Open vSwitch: 1 or 0.", []string{"dependency"}, nil)

// Dependencies returns the list that a registry shows, and registers one at the first call. So all parts of a process
// that share their metrics share the list. with may be nil.
func Dependencies(with prometheus.Registerer) (*dependency.List, error) {
	gauge := dependencyGauge{&dependency.List{}}
	err := Register(with, gauge)
	if taken, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		if existing, ok := taken.ExistingCollector.(dependencyGauge); ok {
			return existing.list, nil
		}
	}
	return gauge.list, err
}

type dependencyGauge struct{ list *dependency.List }

// Describe implements prometheus.Collector.
func (dependencyGauge) Describe(to chan<- *prometheus.Desc) { to <- dependencyDesc }

// Collect implements prometheus.Collector.
func (g dependencyGauge) Collect(to chan<- prometheus.Metric) {
	for _, s := range g.list.States() {
		up := 1.0
		if s.Failing {
			up = 0
		}
		to <- prometheus.MustNewConstMetric(dependencyDesc, prometheus.GaugeValue, up, string(s.Name))
	}
}
