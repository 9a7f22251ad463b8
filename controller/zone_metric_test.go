// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

func TestZoneMetric(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantZoneSynced("while the zone has no node", 0)
		b.change(nodeYAML("n1", "True"))
		b.wantZoneSynced("with a node", 1)
		b.stop()
		b.wantZoneSynced("without a session", 0)
	}, fixture.NAD)
}

func (b *bench) wantZoneSynced(when string, want float64) {
	b.t.Helper()
	got, labels := b.gauge("ovn_dhcp_ipam_controller_zone_synced")
	if got != want || labels["ovn_zone"] != b.zone {
		b.t.Errorf("%s: the metric is %v with the labels %v, want %v for zone %s", when, got, labels, want, b.zone)
	}
}

// gauge returns the first series of one of the controller's gauges.
func (b *bench) gauge(name string) (value float64, labels map[string]string) {
	b.t.Helper()
	synctest.Wait()
	registry := prometheus.NewRegistry()
	if err := (&Controller{loop: b.loop}).register(registry); err != nil {
		b.t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		b.t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		labels = map[string]string{}
		for _, label := range family.Metric[0].Label {
			labels[label.GetName()] = label.GetValue()
		}
		return family.Metric[0].Gauge.GetValue(), labels
	}
	b.t.Fatalf("the controller has no metric %s", name)
	return 0, nil
}
