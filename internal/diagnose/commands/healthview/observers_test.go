// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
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
		if got, _, _ := strings.Cut(rest, "\n"); got != test.want || h.State != healthrules.Healthy {
			t.Errorf("%s: want it healthy, with %q:\n%s", name, test.want, text)
		}
	}
}
