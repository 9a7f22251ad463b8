// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

const lanResource corev1.ResourceName = "ovn-dhcp-ipam.io/physnet.100"

const lan = `{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"default/lan","topology":"localnet","physicalNetworkName":"physnet","vlanID":100,"ipam":{"type":"dhcp"}}`

func nodeWithLAN(name string, withheld noderesource.Reason) *corev1.Node {
	reports := noderesource.Reports{lanResource: {Withheld: withheld}}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{noderesource.Annotation: reports.Format()}}}
	if withheld == "" {
		node.Status.Allocatable = corev1.ResourceList{lanResource: resource.MustParse("40")}
	}
	return node
}

func TestLostNodeOffersNothing(t *testing.T) {
	node := nodeWithLAN("lost", "")
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	got := offersOn([]*corev1.Node{node}, nil, []corev1.ResourceName{lanResource})[0]
	if len(got.OfferedBy) > 0 || len(got.NotOfferedBy[assess.NodeNotReady]) != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestOfferIsWhatTheSchedulerSees(t *testing.T) {
	ready := []assess.DaemonPod{{IsReady: true}}
	unready := []assess.DaemonPod{{}}
	for name, test := range map[string]struct {
		pods                        []assess.DaemonPod
		withheld, want              noderesource.Reason
		taint                       string
		isCordoned, hasZones, fails bool
	}{
		"ready":                   {pods: ready},
		"not ready":               {pods: unready, fails: true},
		"missing":                 {fails: true},
		"zone without controller": {pods: ready, hasZones: true, fails: true},
		"missing, but cordoned":   {isCordoned: true, want: assess.Cordoned},
		"control plane":           {pods: ready, taint: "node-role.kubernetes.io/control-plane", want: assess.ControlPlane},
		"reserved for some pods":  {pods: ready, taint: "example.com/vms"},
		"withdrawn":               {pods: unready, withheld: noderesource.DaemonNotReady, want: noderesource.DaemonNotReady},
		"outdated report":         {withheld: noderesource.Testing, want: assess.NotReported},
	} {
		node := nodeWithLAN("n1", test.withheld)
		node.Spec.Unschedulable = test.isCordoned
		if test.taint != "" {
			node.Spec.Taints = []corev1.Taint{{Key: test.taint, Effect: corev1.TaintEffectNoSchedule}}
		}
		var h Health
		h.addResources(Cluster{
			Daemons:      &assess.Daemons{Nodes: map[string][]assess.DaemonPod{"n1": test.pods}, HasZones: test.hasZones},
			Nodes:        []*corev1.Node{node},
			NADs:         map[string]nadconfig.Config{"default/lan": nadconfig.Read("default/lan", lan, "")},
			NADResources: map[string]corev1.ResourceName{"default/lan": lanResource},
		})
		r := h.Resources[0]
		isOffered := test.want == ""
		if (len(r.OfferedBy) == 1) != isOffered || (len(r.NotOfferedBy[test.want]) == 1) == isOffered ||
			(len(r.CannotStartOn) == 1) != test.fails || (len(h.Findings) == 0) != isOffered {
			t.Errorf("%s: got %+v", name, h)
		}
	}
}

func TestUsedUpResourceIsShownAsFull(t *testing.T) {
	node := nodeWithLAN("n1", noderesource.Full)
	node.Status = nodeWithLAN("n1", "").Status
	got := offersOn([]*corev1.Node{node}, nil, []corev1.ResourceName{lanResource})[0]
	if !slices.Contains(got.NotOfferedBy[noderesource.Full], "n1") {
		t.Errorf("got %+v", got)
	}
}

func TestHealthOfResources(t *testing.T) {
	for _, test := range []struct {
		named corev1.ResourceName
		first noderesource.Reason
		want  HealthState
	}{
		{lanResource, "", Healthy},
		{lanResource, noderesource.Testing, NotReady},
		{lanResource, noderesource.Full, Unhealthy},
		{"", noderesource.Full, Healthy},
		{"ovn-dhcp-ipam.io/lan", "", Unhealthy},
	} {
		ready := []assess.DaemonPod{{IsReady: true}}
		got := OfCluster(Cluster{
			Namespace:    "default",
			Daemons:      &assess.Daemons{Nodes: map[string][]assess.DaemonPod{"n1": ready, "n2": ready}, Controllers: map[string][]assess.DaemonPod{"": ready}},
			Nodes:        []*corev1.Node{nodeWithLAN("n1", test.first), nodeWithLAN("n2", noderesource.CutOff)},
			NADs:         map[string]nadconfig.Config{"default/lan": nadconfig.Read("default/lan", lan, "")},
			NADResources: map[string]corev1.ResourceName{"default/lan": test.named},
		})
		if got.State != test.want || (len(got.Resources) == 1) != (test.named == lanResource) {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}
