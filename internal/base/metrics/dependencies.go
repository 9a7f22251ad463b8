// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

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
