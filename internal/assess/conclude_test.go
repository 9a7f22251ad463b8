// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withoutExec changes the evidence to that of a user who may not ask the daemons.
func withoutExec(e *Evidence) {
	e.Node = nil
	e.Controller = nil
	e.NodeError = apierrors.NewForbidden(schema.GroupResource{}, "", nil)
	e.ControllerError = e.NodeError
}

// impactsOf returns the impact and reason of each finding.
func impactsOf(findings []finding.Finding) string {
	var all []string
	for _, f := range findings {
		all = append(all, string(f.Impact)+" "+f.Reason)
	}
	return strings.Join(all, ", ")
}

func TestTraceAgreesWithStatusOnTheSameFacts(t *testing.T) {
	for _, reason := range append(AttachmentReasons(), "OfANewerDaemon") {
		e := healthy()
		withoutExec(e)
		annotation, err := entryproblem.Node.Write(bound, e.NADKey, entryproblem.Report{Problems: []entryproblem.Problem{{Reason: reason, Message: "x"}}})
		if err != nil {
			t.Fatal(err)
		}
		e.Subject.Annotations[podnet.Annotation] = annotation
		inStatus := impactsOf(Recorded(attachmentOf(now, *e).record))
		if inTrace := impactsOf(Trace(now, *e).Findings()); inTrace != inStatus {
			t.Errorf("%s: trace has %q, but status has %q", reason, inTrace, inStatus)
		}
	}
}

func TestImpactFollowsTheWorkload(t *testing.T) {
	noDaemon := func(e *Evidence) { e.Node, e.NodeError = nil, errors.New("no socket") }
	starting := func(e *Evidence) { failing(e, StepAwaitOVN, "timeout") }
	noDatabase := func(e *Evidence) { e.Controller.NorthboundError = "refused" }
	controllerSays := func(reason string) func(*Evidence) {
		return func(e *Evidence) { e.Controller.Problems = map[string]string{reason: "x"} }
	}
	for want, changes := range map[string][]func(*Evidence){
		"":                              nil,
		"at-risk NodeDaemonNotReady":    {noDaemon},
		"outage NodeDaemonNotReady":     {starting, noDaemon},
		"at-risk NorthboundUnavailable": {noDatabase},
		"outage NorthboundUnavailable":  {starting, noDatabase},
		"at-risk NetworkUnusable":       {controllerSays(podevent.NetworkUnusable)},
		"outage MACAddressInUse, at-risk NodeDaemonNotReady": {noDaemon, controllerSays(podevent.MACAddressInUse)},
	} {
		e := healthy()
		for _, change := range changes {
			change(e)
		}
		if got := impactsOf(Trace(now, *e).Findings()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Multus stops at the first plugin that fails, and then never calls ours.
func TestTraceShowsTheKubeletsError(t *testing.T) {
	for name, change := range map[string]func(*Evidence){"without exec": withoutExec, "never called": func(e *Evidence) { e.Node.Add = nil }} {
		e := healthy()
		failing(e, "", "")
		change(e)
		e.Events = []string{podevent.FailedCreatePodSandBox + `: error adding container to network "pods": no free block`}
		findings := Trace(now, *e).Findings()
		isShown := slices.ContainsFunc(findings, func(f finding.Finding) bool {
			return strings.Contains(f.Message(), "no free block") && !strings.Contains(f.Advice(), "Multus")
		})
		if !isShown {
			t.Errorf("%s: got %+v", name, findings)
		}
	}
}
