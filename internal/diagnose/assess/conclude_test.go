// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withoutExec changes the evidence to that of a user who may not ask the daemons.
func withoutExec(e *evidence.Evidence) {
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
	for _, reason := range append(slices.Collect(maps.Keys(finding.Rows())), "OfANewerDaemon") {
		if row := finding.RowOf(reason); row.Place == "" || row.Impact == finding.Advice {
			continue
		}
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
	noDaemon := func(e *evidence.Evidence) { e.Node, e.NodeError = nil, errors.New("no socket") }
	starting := func(e *evidence.Evidence) { failing(e, evidence.StepAwaitOVN, "timeout") }
	noDatabase := func(e *evidence.Evidence) { e.Controller.NorthboundError = "refused" }
	controllerSays := func(reason string) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) { e.Controller.Problems = map[string]string{reason: "x"} }
	}
	for want, changes := range map[string][]func(*evidence.Evidence){
		"":                              nil,
		"at-risk NodeDaemonNotReady":    {noDaemon},
		"outage NodeDaemonNotReady":     {starting, noDaemon},
		"at-risk NorthboundUnavailable": {noDatabase},
		"outage NorthboundUnavailable":  {starting, noDatabase},
		"at-risk NetworkUnusable":       {controllerSays(podevent.NetworkUnusable)},
		"advice TraceMisdirected":       {func(e *evidence.Evidence) { e.Node = &evidence.Node{Name: "node2"} }},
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

func TestMistypedFlagIsNoOutage(t *testing.T) {
	for selection, want := range map[string]string{"lan": "advice TraceMisdirected", "lan,lna": "outage NetworkNotFound"} {
		e := healthy()
		e.Subject.Annotations[podnet.SelectionAnnotation] = selection
		e.NADKey = e.Subject.Namespace + "/lna"
		e.NADError = errors.New("not found")
		e.Node = &evidence.Node{Name: e.Node.Name}
		e.Controller = &evidence.Controller{}
		if got := impactsOf(Trace(now, *e).Findings()); got != want {
			t.Errorf("with the selection %s: got %q, want %q", selection, got, want)
		}
	}
}

// Multus stops at the first plugin that fails, and then never calls ours.
func TestTraceShowsTheKubeletsError(t *testing.T) {
	for name, change := range map[string]func(*evidence.Evidence){"without exec": withoutExec, "never called": func(e *evidence.Evidence) { e.Node.Add = nil }} {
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

func TestMovedNetworkIsNoUnknownKey(t *testing.T) {
	e := healthy()
	e.Node.PhysicalNetwork = "former"
	e.Node.FollowsEdit = true
	e.Node.Servers = evidence.Servers{}
	if got := impactsOf(Trace(now, *e).Findings()); !strings.Contains(got, "advice NetworkMoved") {
		t.Errorf("after an edit of the VLAN: got %q, want the advice NetworkMoved", got)
	}
}

func TestGatewayThatAnswersOnlyARP(t *testing.T) {
	e := healthy()
	e.Node.Reachability = &evidence.Reachability{Verdict: "reachable", Peer: netip.MustParseAddr("192.0.2.1"), IsOwn: true, LosesPings: true}
	results := Trace(now, *e)
	gateway := results[slices.IndexFunc(results, func(r Result) bool { return r.Place == finding.PlaceGateway })]
	if gateway.Verdict != OK || !strings.Contains(gateway.Message(), "not its pings") {
		t.Errorf("got %s %q, want a check that passes and names the lost pings", gateway.Verdict, gateway.Message())
	}
}
