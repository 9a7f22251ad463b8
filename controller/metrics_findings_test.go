// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"maps"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

func TestOnlyObjectsAreCounted(t *testing.T) {
	const policy = `{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy,
  metadata: {namespace: ns, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: nte}}, spec: {podSelector: {}}}`
	startBench(t, func(b *bench) {
		b.change(fixture.Pod("a", "0a:00:00:00:00:01", "10.0.0.5/24"))
		b.change(fixture.Pod("rival", "0a:00:00:00:00:01", "10.0.0.5/24"))
		b.change(policy)
		b.wantGauge("ovn_dhcp_ipam_findings", map[string]float64{"controller at-risk policy ns/nte NetworkUnusable": 1})
		b.change("- MultiNetworkPolicy ns/deny")
		b.wantGauge("ovn_dhcp_ipam_findings", nil)
	}, fixture.NAD)
}

func TestAttachmentsAreCountedByNode(t *testing.T) {
	const name = "ovn_dhcp_ipam_controller_node_attachments"
	for zone, want := range map[string]struct{ running, drained map[string]float64 }{
		"":   {map[string]float64{"n1": 1}, nil},
		"n1": {map[string]float64{"n1": 1}, map[string]float64{"n1": 0}},
		"n2": {},
	} {
		startBenchInZone(t, zone, func(b *bench) {
			b.change(fixture.Pod("a", "0a:00:00:00:00:01", "10.0.0.5/24"))
			b.change(nodeYAML("n1", "True"))
			b.wantGauge(name, want.running)
			b.change("- Pod ns/a")
			b.wantGauge(name, want.drained)
		}, fixture.NAD, nodeYAML("n2", "True"))
	}
}

// wantGauge checks the series of a gauge. The key of each has the values of its labels, in the order of their names.
func (b *bench) wantGauge(name string, want map[string]float64) {
	b.t.Helper()
	registry := prometheus.NewRegistry()
	if err := (&Controller{loop: b.loop}).register(registry); err != nil {
		b.t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		b.t.Fatal(err)
	}
	got := map[string]float64{}
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.Metric {
			var values []string
			for _, label := range m.Label {
				values = append(values, strings.Fields(label.GetValue())...)
			}
			got[strings.Join(values, " ")] = m.Gauge.GetValue()
		}
	}
	if !maps.Equal(got, want) {
		b.t.Errorf("zone %q: %s is %v, want %v", b.zone, name, got, want)
	}
}
