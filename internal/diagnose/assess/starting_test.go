// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestStuckPodHasNoTimeOfReport checks that status doesn't show a pod that has waited for an hour as a problem of "0s ago".
func TestStuckPodHasNoTimeOfReport(t *testing.T) {
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodPending, StartTime: &metav1.Time{Time: now.Add(-time.Hour)}}}
	got := Around(pod, "default/lan", Surroundings{Now: now, LacksEntry: true}, nil)
	if impactsOf(got) != "outage NotAttached" || !got[0].Observations[0].Time.IsZero() {
		t.Errorf("got %+v", got)
	}
}

func TestSlowAddSaysWhatItWaitsFor(t *testing.T) {
	for name, test := range map[string]struct {
		add  evidence.Add
		want string
	}{
		"the cap":             {evidence.Add{Step: evidence.StepAcquireLease, HeldByCap: 50 * time.Second}, "raise --max-frame-rate"},
		"the cap, in a queue": {evidence.Add{Step: evidence.StepAwaitTurn, HeldByCap: 50 * time.Second}, "raise --max-frame-rate"},
		"other pods":          {evidence.Add{Step: evidence.StepAwaitTurn}, "trace the other pods"},
		"the server":          {evidence.Add{Step: evidence.StepAcquireLease, HeldByCap: time.Second}, "log"},
		"a server that has refused": {
			evidence.Add{Step: evidence.StepAcquireLease, HeldByCap: 50 * time.Second, DHCP: &evidence.Exchange{Refusals: 1}}, "another server or client",
		},
	} {
		e := healthy()
		e.Subject.Annotations[podnet.Annotation] = macOnly
		if test.add.Step == evidence.StepAwaitTurn {
			failing(e, "", "")
		}
		e.Node.Attached = false
		e.Node.Gateway = nil
		e.Node.Add = &test.add
		e.Node.Add.Began = now.Add(-time.Minute)
		got := Trace(now, *e).Findings()
		if len(got) != 1 || !strings.Contains(got[0].Advice(), test.want) {
			t.Errorf("%s: got %+v, want one finding with the advice %q", name, got, test.want)
		}
	}
}

func TestStartingPodIsNoOutage(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*evidence.Evidence)
		want   finding.Impact
	}{
		"first ADD": {func(*evidence.Evidence) {}, finding.Advice},
		"second ADD": {func(e *evidence.Evidence) {
			e.Events = []string{podevent.NewProblem(podevent.FailedCreatePodSandBox, "no lease", nil).String()}
		}, finding.Outage},
		"old pod":     {func(e *evidence.Evidence) { e.Subject.CreationTimestamp.Time = now.Add(-time.Hour) }, finding.Outage},
		"running pod": {func(e *evidence.Evidence) { e.Subject.Status.Phase = corev1.PodRunning }, finding.Outage},
	} {
		for _, isTenant := range []bool{false, true} {
			e := healthy()
			port := e.Controller.Port
			failing(e, evidence.StepAcquireLease, "")
			e.Controller.Port = port
			e.Node.Add.Ended = time.Time{}
			e.Subject.Annotations = map[string]string{podnet.Annotation: macOnly}
			e.Subject.Status.Phase = corev1.PodPending
			e.Subject.CreationTimestamp.Time = now.Add(-time.Minute)
			if isTenant {
				e.Node = nil
				e.Controller = nil
				e.NodeError = apierrors.NewForbidden(schema.GroupResource{}, "", nil)
				e.ControllerError = e.NodeError
			}
			test.change(e)
			got := Trace(now, *e)
			if tracerow.Stop(got.Rows()) == nil || got.Findings()[0].Impact != test.want {
				t.Errorf("%s, tenant %t: got %+v, want a failed check and %s", name, isTenant, got.Findings(), test.want)
			}
		}
	}
}
