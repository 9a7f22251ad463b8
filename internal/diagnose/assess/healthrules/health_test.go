// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestStateOfCluster(t *testing.T) {
	object := func(kind string, invalid error, conditions ...metav1.Condition) func(*Cluster) {
		return func(c *Cluster) {
			c.Objects = []ReportedObject{{Kind: kind, Generation: 2, Conditions: conditions, Invalid: invalid}}
		}
	}
	inZone := func(zone string, s metav1.ConditionStatus, generation int64) metav1.Condition {
		return metav1.Condition{Type: "Ready-In-Zone-" + zone, Status: s, ObservedGeneration: generation}
	}
	mistake := errors.New("mistake")
	const kind = "MultiNetworkPolicy"
	for name, test := range map[string]struct {
		change func(*Cluster)
		want   HealthState
	}{
		"a pod is starting":          {func(c *Cluster) { c.Attachments = []ListedAttachment{{NAD: "a/lan"}} }, Healthy},
		"something is unread":        {func(c *Cluster) { c.Unread = []string{"Events"} }, HealthUnknown},
		"no controller":              {func(c *Cluster) { c.Daemons = &assess.Daemons{Nodes: c.Daemons.Nodes} }, HealthUnknown},
		"no node daemon":             {func(c *Cluster) { c.Daemons.Nodes = nil }, NotReady},
		"an idle zone lacks its pod": {func(c *Cluster) { c.Daemons.Controllers = nil }, Unhealthy},
		"a pod is not created":       {func(c *Cluster) { c.Components = []Component{{Name: podevent.NodeComponent, Desired: 2, Ready: 1}} }, NotReady},
		"an upgrade":                 {func(c *Cluster) { c.Components = []Component{{Name: podevent.NodeComponent, IsUpdating: true}} }, NotReady},
		"a failed policy":            {object(kind, nil, inZone("b", "True", 2), inZone("a", "False", 2)), Unhealthy},
		"a deleted node's condition": {object(kind, nil, inZone("a", "True", 2), inZone("gone", "False", 2)), Healthy},
		"an edited policy":           {object(kind, nil, inZone("a", "True", 1)), NotReady},
		"valid for the controller":   {object(kind, mistake, inZone("a", "True", 2)), Healthy},
		"a CRD without status":       {object(kind, mistake), Unhealthy},
		"a QoS of OVN-Kubernetes":    {object("NetworkQoS", nil, inZone("a", "False", 2)), Healthy},
		"a policy's NAD is unread":   {func(c *Cluster) { c.Objects = []ReportedObject{{Kind: kind, NADs: []NamedNAD{{Unread: mistake}}}} }, HealthUnknown},
		"unread admission policies":  {func(c *Cluster) { c.Admission.Err = mistake }, HealthUnknown},
		"a missing binding":          {func(c *Cluster) { c.Admission.Gaps = []string{"gap"} }, Unhealthy},
		"a binding is yet to come":   {func(c *Cluster) { c.Admission = Admission{Gaps: []string{"gap"}, IsBeingApplied: true} }, NotReady},
		"a denied annotation":        {func(c *Cluster) { c.Admission.Denial = "denial" }, Unhealthy},
		"a new grant":                {object("NetworkGrant", nil), NotReady},
	} {
		ready := map[string][]assess.DaemonPod{"a": {{IsReady: true}}}
		c := Cluster{
			Daemons: &assess.Daemons{Nodes: ready, Controllers: ready, HasZones: true}, IsBesideOVNKubernetes: true,
			Nodes: []*corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "a"}}},
		}
		test.change(&c)
		if got := OfCluster(c); got.State != test.want {
			t.Errorf("%s: got %+v, want the state %s", name, got, test.want)
		}
	}
}

func TestCutOffNodeExplainsOnlyItsOwnWaitingPods(t *testing.T) {
	on := func(node, reason string) ListedAttachment {
		subject := finding.Subject{Kind: finding.RowOf(reason).Subject, Node: node}
		return ListedAttachment{NAD: "a/lan", Node: node, Findings: []finding.Finding{{Subject: subject, Reason: reason, Impact: finding.Outage}}}
	}
	for node, want := range map[string]int{"cut": 1, "other": 2} {
		got := OfCluster(Cluster{Attachments: []ListedAttachment{on(node, podevent.FailedCreatePodSandBox), on("cut", podevent.SiteUnreachable)}})
		if len(got.Findings) != want {
			t.Errorf("a pod waits on node %s: got %+v, want %d findings", node, got.Findings, want)
		}
	}
}

func TestNodesThatNeedADaemon(t *testing.T) {
	offering := corev1.NodeStatus{Allocatable: corev1.ResourceList{"lan": resource.MustParse("1")}}
	for name, test := range map[string]struct {
		status corev1.NodeStatus
		podOn  string
		want   int
	}{
		"an unused node":     {podOn: "a", want: 1},
		"an invented node":   {podOn: "none", want: 1},
		"a node with a pod":  {podOn: "b", want: 2},
		"a node that offers": {status: offering, want: 2},
	} {
		got := OfCluster(Cluster{
			Daemons:      &assess.Daemons{Nodes: map[string][]assess.DaemonPod{"a": {{IsReady: true}}}},
			Components:   []Component{{Name: podevent.NodeComponent, Desired: 1, Ready: 1}},
			Nodes:        []*corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "b"}, Status: test.status}},
			NADResources: map[string]corev1.ResourceName{"a/lan": "lan"},
			Attachments:  []ListedAttachment{{Node: test.podOn}},
		})
		blamesNode := len(got.Findings) > 0 && got.Findings[0].Subject.Kind == finding.Node
		if d := got.Daemons[0]; d.Ready != 1 || d.Desired != test.want || blamesNode != (test.want > 1) {
			t.Errorf("%s: got %+v, want 1 of %d daemons", name, got, test.want)
		}
	}
}

func TestStaleZoneConfirmsNoPolicy(t *testing.T) {
	for _, status := range []metav1.ConditionStatus{"True", "False"} {
		got := OfCluster(Cluster{
			Daemons: &assess.Daemons{Nodes: map[string][]assess.DaemonPod{"a": {{IsReady: true}}}, HasZones: true},
			Objects: []ReportedObject{{Kind: "MultiNetworkPolicy", Conditions: []metav1.Condition{{Type: "Ready-In-Zone-a", Status: status}}}},
		})
		if counts := got.Objects["MultiNetworkPolicy"]; counts.Unconfirmed != 1 {
			t.Errorf("with the status %s: got %+v, want an unconfirmed policy", status, counts)
		}
	}
}
