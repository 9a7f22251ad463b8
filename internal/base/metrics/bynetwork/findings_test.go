// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bynetwork

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

func outage(pod, network, reason string) finding.Finding {
	return finding.Finding{Subject: finding.Subject{Kind: finding.Workload, Name: pod, Network: network}, Reason: reason, Impact: finding.Outage}
}

// scrape returns the counts by reason, impact and network. The registry has both daemons' gauges, as that of standalone does.
func scrape(t *testing.T, findings ...finding.Finding) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(NewFindings("node", func() []finding.Finding { return findings }))
	registry.MustRegister(NewFindings("controller", func() []finding.Finding { return nil }))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	counts := map[string]float64{}
	for _, m := range families[0].Metric {
		labels := map[string]string{}
		for _, l := range m.Label {
			labels[l.GetName()] = l.GetValue()
		}
		counts[labels["reason"]+" "+labels["impact"]+" "+labels["network"]] = m.Gauge.GetValue()
	}
	return counts
}

func TestEachSubjectCountsOnce(t *testing.T) {
	advice := outage("a", "shop/lan", "A")
	advice.Impact = finding.Advice
	got := scrape(t, advice, outage("a", "shop/lan", "A"), outage("a", "shop/lan/1", "A"), outage("b", "shop/lan", "A"), outage("a", "shop/lan", "B"))
	if diff := cmp.Diff(map[string]float64{"A outage shop/lan": 3, "B outage shop/lan": 1}, got); diff != "" {
		t.Error(diff)
	}
}

func TestSeriesAreBounded(t *testing.T) {
	findings := []finding.Finding{outage("a", "shop/lan", "B")}
	for i := range 1000 {
		findings = append(findings, outage("a", fmt.Sprint("a/", i, "\xff\n", strings.Repeat("ü", 300)), "A"))
	}
	got := scrape(t, findings...)
	if len(got) != maxPlaces+2 || got["A outage (others)"] != 1000-maxPlaces || got["B outage shop/lan"] != 1 {
		t.Errorf("got %d series: %v", len(got), got)
	}
	for labels := range got {
		if len(labels) > 2*maxLabel {
			t.Fatalf("the labels are too long: %s", labels)
		}
	}
}

// A reason comes from a pod's annotation, which its owner may be able to write.
func TestForgedReasonsAreCountedTogether(t *testing.T) {
	got := scrape(t, outage("a", "shop/lan", "A\nB"), outage("b", "shop/lan", "\xff"), outage("c", "shop/lan", strings.Repeat("A", 1000)))
	if diff := cmp.Diff(map[string]float64{"(others) outage shop/lan": 3}, got); diff != "" {
		t.Error(diff)
	}
}
