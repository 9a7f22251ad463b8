// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const lanResource corev1.ResourceName = "ovn-dhcp-ipam.io/physnet.100"

func lanPorts(n int64) corev1.ResourceList {
	return corev1.ResourceList{lanResource: *resource.NewQuantity(n, resource.DecimalSI)}
}

func requestingLAN(n int64) []corev1.Container {
	return []corev1.Container{{Resources: corev1.ResourceRequirements{Limits: lanPorts(n)}}}
}

// nodeWithLAN returns a node that offers 40 ports, unless it has a reason not to.
func nodeWithLAN(name string, withheld noderesource.Reason) *corev1.Node {
	node := &corev1.Node{}
	node.Name = name
	node.Annotations = map[string]string{noderesource.Annotation: noderesource.Reports{lanResource: {Withheld: withheld}}.Format()}
	if withheld == "" {
		node.Status.Allocatable = lanPorts(40)
	}
	return node
}

func makeMigrationTarget(pod *corev1.Pod) {
	pod.Labels = map[string]string{"vm.kubevirt.io/name": "db", "kubevirt.io/migrationJobUID": "job"}
}

func TestPendingPod(t *testing.T) {
	taint := func(effect corev1.TaintEffect, tolerations ...corev1.Toleration) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) {
			e.Placement.Nodes[0].Spec.Taints = []corev1.Taint{{Key: "control-plane", Effect: effect}}
			e.Subject.Spec.Tolerations = tolerations
		}
	}
	fill := func(phase corev1.PodPhase) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) {
			for range 40 {
				CountRequests(e.Placement, &corev1.Pod{Spec: corev1.PodSpec{NodeName: "good", Containers: requestingLAN(1)}, Status: corev1.PodStatus{Phase: phase}}, e.Subject)
			}
		}
	}
	affinity := func(operator corev1.NodeSelectorOperator) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) {
			e.Placement.Nodes[1].Labels = map[string]string{"rack": "b"}
			term := corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: "rack", Operator: operator, Values: []string{"b"}}}}
			required := &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}}
			e.Subject.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: required}}
		}
	}
	for name, test := range map[string]struct {
		change       func(*evidence.Evidence)
		reason, text string
	}{
		"another cause":    {func(*evidence.Evidence) {}, podevent.PodNotRunning, "have room on good"},
		"used up":          {fill(corev1.PodRunning), podevent.NoNodeForNetwork, "on good, too little"},
		"completed pods":   {fill(corev1.PodSucceeded), podevent.PodNotRunning, "have room on good"},
		"cordon":           {func(e *evidence.Evidence) { e.Placement.Nodes[0].Spec.Unschedulable = true }, podevent.NoNodeForNetwork, "nothing on the VLAN answers"},
		"taint":            {taint(corev1.TaintEffectNoSchedule), podevent.NoNodeForNetwork, "doesn't tolerate the taint control-plane"},
		"first test":       {func(e *evidence.Evidence) { e.Placement.Nodes[0] = nodeWithLAN("good", noderesource.Testing) }, podevent.PodStarting, "wait for a minute"},
		"cut off":          {func(e *evidence.Evidence) { e.Placement.Nodes = e.Placement.Nodes[1:] }, podevent.NoNodeForNetwork, `trace network default/lan"`},
		"weak taint":       {taint(corev1.TaintEffectPreferNoSchedule), podevent.PodNotRunning, "have room on good"},
		"tolerated taint":  {taint(corev1.TaintEffectNoExecute, corev1.Toleration{Key: "control-plane"}), podevent.PodNotRunning, "have room on good"},
		"no mapping":       {func(e *evidence.Evidence) { e.Placement.Nodes[0] = nodeWithLAN("good", noderesource.NoMapping) }, podevent.NoNodeForNetwork, "an existing bridge"},
		"no node selected": {func(e *evidence.Evidence) { e.Subject.Spec.NodeSelector = map[string]string{"a": "b"} }, podevent.PodNotRunning, "nodeSelector"},
		"a cut-off rack":   {affinity(corev1.NodeSelectorOpIn), podevent.NoNodeForNetwork, "node affinity"},
		"any other rack":   {affinity(corev1.NodeSelectorOpNotIn), podevent.PodNotRunning, "have room on good"},
		"older daemon": {func(e *evidence.Evidence) {
			e.Placement.Nodes[0] = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "old"}}
		}, podevent.NoNodeForNetwork, "has not reported"},
		"newer daemon": {func(e *evidence.Evidence) { e.Placement.Nodes[0] = nodeWithLAN("good", "Novel") }, podevent.NoNodeForNetwork, `reports "Novel"`},
		"unread nodes": {func(e *evidence.Evidence) { e.Placement.NodesError = errors.New("forbidden") }, podevent.PodNotRunning, "were not read: forbidden"},
		"unread pods":  {func(e *evidence.Evidence) { e.Placement.PodsError = errors.New("forbidden") }, podevent.PodNotRunning, "may have used them up"},
		"wrong name": {func(e *evidence.Evidence) {
			e.NADResource = "ovn-dhcp-ipam.io/lan"
			e.Subject.Spec.Containers[0].Resources.Limits = corev1.ResourceList{e.NADResource: resource.MustParse("1")}
		}, podevent.NoNodeForNetwork, "must be " + string(lanResource)},
		"migration": {func(e *evidence.Evidence) {
			makeMigrationTarget(e.Subject)
			source := e.Subject.DeepCopy()
			source.UID = "source"
			source.Spec.NodeName = "good"
			source.Status.Phase = corev1.PodRunning
			CountRequests(e.Placement, source, e.Subject)
		}, podevent.NoNodeForNetwork, "virtctl migrate-cancel -n default db"},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthy()
			e.Node = nil
			e.Subject.Annotations = nil
			e.Subject.Spec = corev1.PodSpec{Containers: requestingLAN(1)}
			e.NADResource = lanResource
			e.Placement = &evidence.Placement{Nodes: []*corev1.Node{nodeWithLAN("good", "")}}
			for i := range 100 {
				e.Placement.Nodes = append(e.Placement.Nodes, nodeWithLAN(fmt.Sprint("bad", i), noderesource.CutOff))
			}
			test.change(e)
			got := Trace(now, *e, nil).Findings()
			if len(got) != 1 || got[0].Reason != test.reason || !strings.Contains(got[0].Message()+got[0].Advice(), test.text) || len(got[0].Observations) > 4 {
				t.Errorf("got %+v, want one short %s with %q", got, test.reason, test.text)
			}
			listed := OfRelatedObjects(e.Subject, e.NADKey, RelatedObjects{Placement: e.Placement}, nil)
			if hasReason(listed, podevent.NoNodeForNetwork) != IsFault(got[0]) {
				t.Errorf("status has %+v, but trace has %+v", listed, got)
			}
		})
	}
}

func TestRequestsOfInitContainers(t *testing.T) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{InitContainers: requestingLAN(2), Containers: requestingLAN(1)}}
	if got := networkRequests(pod)[lanResource]; got != 2 {
		t.Errorf("got %d, want 2", got)
	}
	pod.Spec.InitContainers[0].RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	if got := networkRequests(pod)[lanResource]; got != 3 {
		t.Errorf("with a sidecar: got %d, want 3", got)
	}
}

func TestResourceOfRunningPod(t *testing.T) {
	for _, test := range []struct {
		named     corev1.ResourceName
		requested int64
		want      string
	}{
		{"", 0, ""},
		{lanResource, 1, ""},
		{lanResource, 0, podevent.ResourceNotRequested},
		{"ovn-dhcp-ipam.io/physnet.7", 1, podevent.WrongResourceName},
	} {
		e := healthy()
		e.NADResource = test.named
		e.Subject.Spec.Containers = requestingLAN(test.requested)
		got := ""
		for _, f := range Trace(now, *e, nil).Findings() {
			got += f.Reason
			if f.Impact == finding.Outage {
				t.Errorf("%+v: %s is an outage", test, f.Reason)
			}
		}
		if got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

// TestRemedyForVMWithoutRequest checks that the remedy works on KubeVirt 1.10, which can't request a NAD's resource by itself.
func TestRemedyForVMWithoutRequest(t *testing.T) {
	e := healthy()
	e.NADResource = lanResource
	e.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
	var remedy string
	for _, f := range Trace(now, *e, nil).Findings() {
		if f.Reason == podevent.ResourceNotRequested {
			remedy = f.Advice()
		}
	}
	if !strings.Contains(remedy, "domain.resources.limits") || strings.Contains(remedy, "feature gate") {
		t.Errorf("the remedy is %q", remedy)
	}
}

func TestRefusedMigrationNamesCancel(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*evidence.Evidence)
		want   int
	}{
		"cut off":      {func(*evidence.Evidence) {}, 1},
		"no mapping":   {func(e *evidence.Evidence) { e.Node.MappingError = "no bridge" }, 1},
		"no migration": {func(e *evidence.Evidence) { delete(e.Subject.Labels, "kubevirt.io/migrationJobUID") }, 0},
		"invalid name": {func(e *evidence.Evidence) { e.Subject.Labels["vm.kubevirt.io/name"] = "db; true" }, 0},
	} {
		e := healthy()
		failing(e, evidence.StepCheckSite, "refused")
		makeMigrationTarget(e.Subject)
		test.change(e)
		record := Record{Pod: e.Subject, NADKey: e.NADKey, Events: []Event{{Reason: podevent.FailedCreatePodSandBox, origin: fromNode}}}
		for command, findings := range map[string][]finding.Finding{"trace": Trace(now, *e, nil).Findings(), "status": Recorded(record)} {
			if got := findings[0].Advice(); strings.Count(got, "virtctl migrate-cancel") != test.want {
				t.Errorf("%s, %s: got %q", name, command, got)
			}
		}
	}
}

func TestCancelOfMigrationThatKubeVirtRepeats(t *testing.T) {
	for _, test := range []struct {
		migration, node  string
		cordons, cancels bool
	}{
		{"kubevirt-migrate-vm-x", "n2", false, true},
		{"kubevirt-migrate-vm-x", "", false, true},
		{"kubevirt-evacuation-x", "n2", true, true},
		{"kubevirt-workload-update-x", "n2", true, true},
		{"kubevirt-evacuation-x", "", false, false},
	} {
		e := healthy()
		makeMigrationTarget(e.Subject)
		e.Subject.Annotations = map[string]string{"kubevirt.io/migrationJobName": test.migration}
		e.Subject.Spec.NodeName = test.node
		e.Subject.Status.Phase = corev1.PodPending
		got := fmt.Sprint((&attachment{Evidence: e}).cancelRemedies())
		if strings.Contains(got, "kubectl cordon "+test.node) != test.cordons || strings.Contains(got, "migrate-cancel") != test.cancels {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
