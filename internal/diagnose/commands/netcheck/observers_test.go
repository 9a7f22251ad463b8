// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func withoutTrace(a *evidence.Node) {
	*a = evidence.Node{Name: a.Name, DisabledObservers: observer.Set{observer.Trace}}
}

func TestNodesWithoutTrace(t *testing.T) {
	for name, test := range map[string]struct {
		changes       []change
		text, failure string
	}{
		"one":                  {[]change{on(2, withoutTrace)}, "3 nodes: 2 ok, 1 turned off", ""},
		"all":                  {[]change{everywhere(withoutTrace)}, "turned off: trace on node1, node2, node3\n", "no node was checked, because the observer trace is turned off"},
		"beside a faulty node": {[]change{on(1, noServer), on(2, withoutTrace)}, "a server answers on 1 other node", "failed on 1 of 3 nodes"},
	} {
		t.Run(name, func(t *testing.T) {
			network := newNetwork(t, `"topology": "localnet", "ipam": {"type": "dhcp"}`)
			nodes := healthyNodes(network, 3)
			for _, change := range test.changes {
				change(network, nodes)
			}
			for _, node := range network.LeftOut(nodes) {
				if node.Answer.IsTraceOff() {
					t.Errorf("%s would be asked again", node.Name)
				}
			}
			report := Diagnose(network, nodes)
			text := report.Text(false, 200)
			if !strings.Contains(text, test.text) || strings.Contains(text, "older") || strings.Count(text, "(observer trace)") != 1 {
				t.Errorf("want %q, and one note about the observer:\n%s", test.text, text)
			}
			if err := report.Err(); (err == nil) != (test.failure == "") || err != nil && !strings.Contains(err.Error(), test.failure) {
				t.Errorf("got the error %v, want %q", err, test.failure)
			}
		})
	}
}
