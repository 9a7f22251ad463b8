// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// workingCluster has one node, whose daemons are ready.
func workingCluster() Cluster {
	return Cluster{Daemons: &assess.Daemons{
		Nodes:       map[string][]assess.DaemonPod{"a": {{Name: "node", IsReady: true}}},
		Controllers: map[string][]assess.DaemonPod{"": {{Name: "controller", IsReady: true}}},
	}}
}

func TestAnswersOfReadyDaemons(t *testing.T) {
	failure := errors.New("timed out")
	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", failure)
	newError := func(name dependency.Name) assess.DaemonAnswer {
		return assess.DaemonAnswer{Dependencies: dependency.States{{Name: name, Since: time.Now()}}}
	}
	unchecked := func(name dependency.Name, isUnintended bool) assess.DaemonAnswer {
		return assess.DaemonAnswer{Unchecked: []dependency.Unchecked{{Name: name, Why: "why", IsUnintended: isUnintended}}}
	}
	for _, test := range []struct {
		pod    string
		answer assess.DaemonAnswer
		part   Part
		unread string
	}{
		{"node", assess.DaemonAnswer{}, Part{NodeDaemon, Working}, ""},
		{"node", assess.DaemonAnswer{Err: failure, IsSilent: true}, Part{NodeDaemon, Unchecked}, "does not answer"},
		{"node", assess.DaemonAnswer{Err: failure}, Part{"ovs-vswitchd", Unchecked}, "could not be asked"},
		{"node", assess.DaemonAnswer{Err: forbidden}, Part{NodeDaemon, Unchecked}, "pods/exec"},
		{"controller", assess.DaemonAnswer{Err: failure, IsSilent: true}, Part{Controller, Unchecked}, "does not answer"},
		{"controller", assess.DaemonAnswer{Err: failure}, Part{"ovn-northd", Unchecked}, "could not be asked"},
		{"node", newError(dependency.OVNController), Part{"ovn-controller", Unchecked}, "a new error"},
		{"node", newError(dependency.APIWrite), Part{"api-write", Working}, ""},
		{"node", unchecked(dependency.OVNController, true), Part{"ovn-controller", Unchecked}, ""},
		{"controller", unchecked(dependency.Southbound, false), Part{"southbound", TurnedOff}, ""},
	} {
		c := workingCluster()
		c.Daemons.Answers = map[string]assess.DaemonAnswer{test.pod: test.answer}
		want := Healthy
		if test.part.State == Unchecked {
			want = HealthUnknown
		}
		h := OfCluster(c)
		if h.State != want || !slices.Contains(h.Parts, test.part) || !strings.Contains(strings.Join(h.Unread, ""), test.unread) {
			t.Errorf("%s answers %+v: want %s with %v and %q, got %+v", test.pod, test.answer, want, test.part, test.unread, h)
		}
	}
}

func TestNewErrorOfTheAPIExplainsAFailedStart(t *testing.T) {
	d := workingCluster().Daemons
	d.Answers = map[string]assess.DaemonAnswer{"node": {Dependencies: dependency.States{{Name: dependency.APIRead, Since: time.Now(), LastError: "forbidden"}}}}
	pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "a"}}
	failed := []finding.Finding{{Subject: finding.Subject{Kind: finding.Workload}, Reason: podevent.FailedCreatePodSandBox, Impact: finding.Outage}}
	got := assess.OfRelatedObjects(pod, "default/lan", assess.RelatedObjects{Daemons: d}, failed)
	if origins := finding.WithoutConsequences(append(got, failed...)); len(origins) != 1 || origins[0].Dependency != string(dependency.APIRead) {
		t.Errorf("want the daemon's finding in place of the pod's, got %+v", origins)
	}
	if got := assess.OfRelatedObjects(pod, "default/lan", assess.RelatedObjects{Daemons: d}, nil); len(got) > 0 {
		t.Errorf("without a failed start: got %+v", got)
	}
}

func TestEachDependencyIsAPart(t *testing.T) {
	for _, name := range dependency.Names() {
		if !slices.Contains(PartNames(), PartName(name)) {
			t.Errorf("the table of parts lacks %s", name)
		}
	}
}

func TestUnaskedZonesAreNamed(t *testing.T) {
	c := workingCluster()
	c.Daemons.HasZones = true
	c.Daemons.Controllers = map[string][]assess.DaemonPod{"a": {{Name: "asked", IsReady: true}}, "b": {{Name: "unasked", IsReady: true}}}
	c.Daemons.Answers = map[string]assess.DaemonAnswer{"asked": {Leads: true}}
	if h := OfCluster(c); h.State != Healthy || len(h.Unchecked) != 1 || !slices.Equal(h.Unchecked[0].Pods, []string{"unasked"}) {
		t.Errorf("got %+v", h)
	}
}
