// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

func TestLineOfDisabledObservers(t *testing.T) {
	for name, test := range map[string]struct {
		// pods has the observers that the daemons' pods turn off, and entries those that a workload on a node lists.
		pods    map[string]observer.Set
		entries map[string][]string
		want    string
	}{
		"none":                        {pods: map[string]observer.Set{"a": nil}},
		"all":                         {pods: map[string]observer.Set{"a": observer.All(), "b": observer.All(), "c": nil}, want: "all on 2 nodes"},
		"mixed":                       {pods: map[string]observer.Set{"a": {observer.Audit, observer.Drops, observer.Trace}, "b": {observer.Drops}}, want: "audit, trace on 1 node; drops on 2 nodes"},
		"daemons outside of pods":     {entries: map[string][]string{"a": {"drops"}, "b": nil}, want: "drops on 1 node"},
		"an entry against its daemon": {pods: map[string]observer.Set{"a": nil}, entries: map[string][]string{"a": {"drops"}}},
	} {
		var c healthrules.Cluster
		if test.pods != nil {
			c.Daemons = &assess.Daemons{Nodes: map[string][]assess.DaemonPod{}, Controllers: map[string][]assess.DaemonPod{"": {{IsReady: true}}}}
		}
		for node, disabled := range test.pods {
			c.Daemons.Nodes[node] = []assess.DaemonPod{{IsReady: true, DisabledObservers: disabled}}
		}
		for node, disabled := range test.entries {
			c.Attachments = append(c.Attachments, healthrules.ListedAttachment{Workload: node, Node: node, Works: true, DisabledObservers: disabled})
		}
		h := healthrules.OfCluster(c)
		text := Screen{Health: h, Width: 80}.Text()
		_, rest, _ := strings.Cut(text, "Observers:  turned off: ")
		got, _, _ := strings.Cut(rest, "(chart value node.disabledObservers)\n")
		if strings.TrimSpace(got) != test.want || (h.State == healthrules.Healthy) != (test.pods != nil) {
			t.Errorf("%s: want it healthy if the daemons have pods, with %q:\n%s", name, test.want, text)
		}
	}
}

func TestHealthClaimsOnlyWhatWasChecked(t *testing.T) {
	const (
		partly = "healthy as far as it was checked"
		column = "10.0.0.1 turned off"
		test   = "run trace network"
		see    = "see REACHABILITY"
	)
	broken := []finding.Finding{{Reason: "InterfaceBroken", Impact: finding.Outage, Remedies: []finding.Remedy{{Text: "trace shows what is wrong"}}}}
	for name, c := range map[string]struct {
		// Only the node a has a workload.
		a, b       observer.Set
		findings   []finding.Finding
		has, lacks []string
	}{
		"none":         {has: []string{"10.0.0.1 -", test, see}, lacks: []string{partly, "turned off"}},
		"all":          {a: observer.All(), b: observer.All(), has: []string{partly, column, "connectivity is turned off for 1 workload", "needs the observer trace"}, lacks: []string{test, see}},
		"problems":     {a: observer.Set{observer.Problems}, has: []string{partly, column, test}, lacks: []string{see}},
		"site-probes":  {a: observer.Set{observer.SiteProbes}, has: []string{partly, column}, lacks: []string{see}},
		"drops":        {a: observer.Set{observer.Drops}, has: []string{partly, column, see}},
		"trace":        {a: observer.Set{observer.Trace}, has: []string{test, see}, lacks: []string{partly, column}},
		"another node": {b: observer.All(), has: []string{partly, test, see}, lacks: []string{column}},
		"an outage":    {a: observer.All(), b: observer.All(), findings: broken, has: []string{"1 in outage, turned off", "turn the observer trace on"}, lacks: []string{partly}},
	} {
		h := healthrules.OfCluster(healthrules.Cluster{
			Daemons: &assess.Daemons{
				Nodes:       map[string][]assess.DaemonPod{"a": {{IsReady: true, DisabledObservers: c.a}}, "b": {{IsReady: true, DisabledObservers: c.b}}},
				Controllers: map[string][]assess.DaemonPod{"": {{IsReady: true}}},
			},
			Attachments: []healthrules.ListedAttachment{{Workload: "web", NAD: "ns/lan", Node: "a", Server: "10.0.0.1", Works: true, IsUnmeasured: true, Findings: c.findings}},
		})
		screen := Screen{Health: h, Width: 80}.Text()
		text := strings.Join(strings.Fields(screen), " ")
		for _, part := range slices.Concat(c.has, c.lacks) {
			if want := slices.Contains(c.has, part); strings.Contains(text, part) != want {
				t.Errorf("%s: want %q: %t\n%s", name, part, want, screen)
			}
		}
	}
}
