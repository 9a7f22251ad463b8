// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// clusterWithLabel has two nodes with the resource of a network. The second has a label, and no daemons.
func clusterWithLabel(label string) Cluster {
	labelled := nodeWithLAN("b", "")
	labelled.Labels = map[string]string{label: ""}
	return Cluster{
		Daemons: &assess.Daemons{
			Nodes:       map[string][]assess.DaemonPod{"a": {{IsReady: true}}},
			Controllers: map[string][]assess.DaemonPod{"a": {{IsReady: true}}},
			HasZones:    true,
		},
		Components:   []Component{{Name: podevent.NodeComponent, Desired: 1, Ready: 1}},
		Nodes:        []*corev1.Node{nodeWithLAN("a", ""), labelled},
		NADs:         map[string]nadconfig.Config{"default/lan": nadconfig.Read("default/lan", lan, "")},
		NADResources: map[string]corev1.ResourceName{"default/lan": lanResource},
	}
}

func TestDPUNodesNeedNoDaemons(t *testing.T) {
	for _, label := range []string{"k8s.ovn.org/dpu-host", "k8s.ovn.org/dpu", "network.operator.openshift.io/dpu-host", "network.operator.openshift.io/dpu"} {
		h := OfCluster(clusterWithLabel(label))
		if h.State != Healthy || h.Daemons[0].Desired != 1 || len(h.Resources[0].NotOfferedBy) > 0 {
			t.Errorf("%s: got %+v", label, h)
		}
	}
	if h := OfCluster(clusterWithLabel("k8s.ovn.org/egress-assignable")); h.State != Unhealthy || h.Daemons[0].Desired != 2 {
		t.Errorf("another label: got %+v", h)
	}
}

func TestDaemonOnDPUNodeCounts(t *testing.T) {
	c := clusterWithLabel("k8s.ovn.org/dpu-host")
	c.Daemons.Nodes["b"] = []assess.DaemonPod{{Name: "ns/node-b"}}
	if h := OfCluster(c); h.State != Unhealthy {
		t.Errorf("got %+v", h)
	}
}

func TestWorkloadOnDPUNode(t *testing.T) {
	c := clusterWithLabel("k8s.ovn.org/dpu-host")
	c.Attachments = []ListedAttachment{{
		Workload: "default/web", Pod: types.NamespacedName{Namespace: "default", Name: "web"}, NAD: "default/lan", Node: "b", Findings: c.Daemons.Risks("b"),
	}}
	h := OfCluster(c)
	if len(h.Findings) != 1 || h.Daemons[0].Desired != 1 {
		t.Fatalf("got %+v", h)
	}
	f := h.Findings[0]
	if f.Subject.Name != "web" || f.Impact != finding.Outage || !strings.Contains(f.Message(), "node b, which is a DPU or the host of one") {
		t.Errorf("got %+v", f)
	}
}

func TestOneFindingForEachNorthd(t *testing.T) {
	stopped := assess.DaemonAnswer{Dependencies: dependency.States{{Name: dependency.Northd, Failing: true}}}
	controller := []assess.DaemonPod{{Name: "c", IsFailing: true}}
	for want, controllers := range map[int]map[string][]assess.DaemonPod{1: {"": controller}, 2: {"a": controller, "b": controller}} {
		h := OfCluster(Cluster{Daemons: &assess.Daemons{
			Nodes:       map[string][]assess.DaemonPod{"a": {{IsReady: true}}, "b": {{IsReady: true}}},
			Controllers: controllers, HasZones: len(controllers) > 1, Answers: map[string]assess.DaemonAnswer{"c": stopped},
		}})
		if len(h.Findings) != want || h.Findings[0].Reason != podevent.NorthdUnavailable {
			t.Errorf("with %d zones: got %+v", want, h.Findings)
		}
	}
}
