// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

func TestWaitingDaemonsShowTheCauseFirst(t *testing.T) {
	const proxy = "the connection through the proxy http://proxy.example.com:3128 from HTTPS_PROXY has failed: Forbidden; to connect directly, add 10.96.0.1 to NO_PROXY"
	waitsFor := func(name dependency.Name, text string) assess.DaemonAnswer {
		return assess.DaemonAnswer{Dependencies: dependency.States{{Name: name, Failing: true, LastError: text}}}
	}
	behindProxy := waitsFor(dependency.APIRead, proxy)
	const (
		node       = "ovn-dhcp-ipam/ovn-dhcp-ipam-node-x2x9k"
		controller = "ovn-dhcp-ipam/ovn-dhcp-ipam-controller-6d4cf56db6-x2x9k"
		services   = "ovn-dhcp-ipam/ovn-dhcp-ipam-services-6d4cf56db6-x2x9k"
	)
	for name, test := range map[string]struct {
		answers     map[string]assess.DaemonAnswer
		first, says string
	}{
		"none":           {nil, "State:      healthy\n", ""},
		"all":            {map[string]assess.DaemonAnswer{node: behindProxy, controller: behindProxy, services: behindProxy}, "AT RISK: NodeDaemonNotReady", proxy},
		"an optional":    {map[string]assess.DaemonAnswer{services: behindProxy}, "AT RISK: DaemonNotReady", proxy},
		"starting":       {map[string]assess.DaemonAnswer{node: {}}, "AT RISK: NodeDaemonNotReady", "if the pod is just starting, wait"},
		"the remedy":     {map[string]assess.DaemonAnswer{node: behindProxy}, "AT RISK: NodeDaemonNotReady", "for a proxy, preflight prints the chart value to set"},
		"for controller": {map[string]assess.DaemonAnswer{node: waitsFor(dependency.AnnotationKey, "no controller"), controller: {}}, "AT RISK: ControllerNotReady", "annotation's key"},
	} {
		pod := func(name string) []assess.DaemonPod {
			_, isWaiting := test.answers[name]
			return []assess.DaemonPod{{Name: name, IsReady: !isWaiting, IsFailing: isWaiting}}
		}
		h := healthrules.OfCluster(healthrules.Cluster{Daemons: &assess.Daemons{
			Nodes: map[string][]assess.DaemonPod{"node1": pod(node)}, Controllers: map[string][]assess.DaemonPod{"": pod(controller)},
			Optional: []assess.OptionalPod{{App: "ovn-dhcp-ipam-services", DaemonPod: assess.DaemonPod{Name: services}}}, Answers: test.answers,
		}})
		text := Screen{Health: h, Width: 80}.Text()
		if !strings.HasPrefix(text, test.first) || !strings.Contains(strings.Join(strings.Fields(text), " "), test.says) {
			t.Errorf("%s: want %q first, and %q:\n%s", name, test.first, test.says, text)
		}
	}
}

func TestCentralControllerIsOneCase(t *testing.T) {
	ready := []assess.DaemonPod{{Name: "ovn-dhcp-ipam/node", IsReady: true}}
	failing := func(name string) []assess.DaemonPod { return []assess.DaemonPod{{Name: name, IsFailing: true}} }
	for heading, daemons := range map[string]*assess.Daemons{
		"(daemon ovn-dhcp-ipam-controller)": {Controllers: map[string][]assess.DaemonPod{"": failing("central")}},
		"(2 cases, such as node node1)":     {Controllers: map[string][]assess.DaemonPod{"node1": failing("a"), "node2": failing("b")}, HasZones: true},
	} {
		daemons.Nodes = map[string][]assess.DaemonPod{"node1": ready, "node2": ready}
		h := healthrules.OfCluster(healthrules.Cluster{Daemons: daemons})
		if text := (Screen{Health: h, Width: 80}).Text(); !strings.HasPrefix(text, "AT RISK: ControllerNotReady "+heading) {
			t.Errorf("want the heading %s:\n%s", heading, text)
		}
		h.Findings[0].Impact = finding.Outage // A pod waits on that node.
		if text := (Screen{Health: h, Width: 80}).Text(); strings.Contains(text, "AT RISK") != daemons.HasZones {
			t.Errorf("want a second finding only for a second controller:\n%s", text)
		}
	}
}
