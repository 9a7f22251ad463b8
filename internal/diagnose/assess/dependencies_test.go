// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func failingSince(name dependency.Name, hasLasted bool) dependency.States {
	return dependency.States{{Name: name, Failing: hasLasted, Since: now, LastError: "refused"}}
}

func TestTraceBlamesTheDependency(t *testing.T) {
	type change = func(*evidence.Evidence)
	lacks := func(name dependency.Name, hasLasted bool) change {
		return func(e *evidence.Evidence) { e.Node.Dependencies = failingSince(name, hasLasted) }
	}
	silent := func(e *evidence.Evidence) {
		e.Node.Reachability = &evidence.Reachability{Verdict: "unreachable", Harmful: true, Reason: podevent.SiteUnreachable}
		report := entryproblem.Report{Problems: []entryproblem.Problem{{Reason: podevent.SiteUnreachable, Message: "x"}}}
		e.Subject.Annotations[podnet.Annotation], _ = entryproblem.Node.Write(bound, e.NADKey, report)
	}
	absent := func(err error) change { return func(e *evidence.Evidence) { e.Node, e.NodeError = nil, err } }
	stalled := func(e *evidence.Evidence) { e.Node.VSwitchError = "no answer" }
	starting := func(e *evidence.Evidence) { failing(e, evidence.StepAwaitOVN, "timeout") }
	for name, test := range map[string]struct {
		changes []change
		want    string
	}{
		"only the site":         {[]change{silent}, "outage SiteUnreachable"},
		"a brief error":         {[]change{lacks(dependency.APIRead, false)}, ""},
		"a lasting error":       {[]change{lacks(dependency.APIRead, true)}, "at-risk NodeDaemonNotReady"},
		"an unknown dependency": {[]change{lacks("newer", true)}, "at-risk NodeDaemonNotReady"},
		"an unwritten address":  {[]change{silent, lacks(dependency.APIWrite, false)}, "outage NodeDaemonNotReady"},
		"two faults":            {[]change{silent, lacks(dependency.StateDirectory, true)}, "at-risk NodeDaemonNotReady, outage SiteUnreachable"},
		"a stalled switch":      {[]change{silent, stalled}, "outage OpenVSwitchUnavailable"},
		"no ovn-controller":     {[]change{starting, lacks(dependency.OVNController, true)}, "outage OVNControllerUnavailable"},
		"an old verdict":        {[]change{silent, absent(errors.New("no pod"))}, "at-risk NodeDaemonNotReady"},
		"no Node":               {[]change{absent(ErrNoNode), func(e *evidence.Evidence) { e.Controller = nil }}, "at-risk NodeDaemonNotReady"},
	} {
		e := healthy()
		for _, change := range test.changes {
			change(e)
		}
		if got := impactsOf(Trace(now, *e, nil).Findings()); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestTraceShowsWhatTheDaemonsCannotCheck(t *testing.T) {
	e := healthy()
	notChecked := func() (places []string) {
		for _, r := range Trace(now, *e, nil) {
			if r.Verdict == Unknown && r.Message() == "not checked: a flag is empty" {
				places = append(places, r.Place)
			}
		}
		return places
	}
	if got := notChecked(); len(got) > 0 {
		t.Errorf("with all checks: %q are not checked", got)
	}
	e.Node.Unchecked = []dependency.Unchecked{{Name: dependency.OVNController, Why: "a flag is empty"}}
	e.Controller.Unchecked = []dependency.Unchecked{{Name: dependency.Southbound, Why: "a flag is empty"}}
	if got, want := notChecked(), []string{"ovn-controller", finding.PlaceSouthbound}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhatAFailingDaemonHasRecorded(t *testing.T) {
	for _, test := range []struct {
		answer         dependency.States
		recorded, want string
	}{
		{nil, podevent.SiteUnreachable, "at-risk NodeDaemonNotReady"},
		{nil, podevent.DHCPLeaseLost, "outage NodeDaemonNotReady"},
		{nil, podevent.AddressInUse, "at-risk NodeDaemonNotReady, outage AddressInUse"},
		{failingSince(dependency.APIWrite, true), podevent.AddressInUse, "at-risk NodeDaemonNotReady"},
		{failingSince(dependency.Chassis, true), podevent.InterfaceBroken, "outage OVNControllerUnavailable"},
		{failingSince(dependency.VSwitchd, true), podevent.SiteUnreachable, "outage OpenVSwitchUnavailable"},
		{failingSince(dependency.OVNController, true), podevent.OVNControllerUnavailable, "outage OVNControllerUnavailable"},
		{failingSince(dependency.StateDirectory, true), podevent.SiteUnreachable, "at-risk NodeDaemonNotReady, outage SiteUnreachable"},
	} {
		e := healthy()
		node := e.Subject.Spec.NodeName
		d := &Daemons{Nodes: map[string][]DaemonPod{node: {{Name: "d", IsFailing: true}}}, Answers: map[string]DaemonAnswer{"d": {Dependencies: test.answer}}}
		recorded := []finding.Finding{{Subject: finding.Subject{Kind: finding.Workload}, Reason: test.recorded, Impact: finding.Outage}}
		got := impactsOf(append(OfRelatedObjects(e.Subject, e.NADKey, RelatedObjects{Daemons: d}, recorded), d.Trusted(node, recorded)...))
		if got != test.want {
			t.Errorf("%s with %v: got %q, want %q", test.recorded, test.answer, got, test.want)
		}
	}
}

// TestMissingDaemon checks that nobody is sent to the log of a pod that doesn't exist.
func TestMissingDaemon(t *testing.T) {
	ready := map[string][]DaemonPod{"n1": {{Name: "d", IsReady: true}}}
	unready := map[string][]DaemonPod{"n1": {{Name: "d"}}}
	for name, test := range map[string]struct {
		daemons      Daemons
		seen, remedy string
	}{
		"no node daemon":      {Daemons{Controllers: ready}, "and no new workload can start there", "check the nodeSelector"},
		"unready node daemon": {Daemons{Nodes: unready, Controllers: ready}, "leases may not be renewed", "if the pod is just starting, wait; otherwise read its log"},
		"no controller":       {Daemons{Nodes: ready, IsDeployed: true}, "may be out of date", "check the replicas"},
		"unready controller":  {Daemons{Nodes: ready, Controllers: unready}, "may be out of date", "if the pod is just starting, wait; otherwise read its log"},
	} {
		got := test.daemons.Risks("n1")
		if len(got) != 1 || !strings.HasSuffix(got[0].Message(), test.seen) || !strings.HasPrefix(got[0].Remedies[0].Text, test.remedy) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestNewErrorIsNotInOrder(t *testing.T) {
	for want, dependencies := range map[Verdict]dependency.States{
		OK:      {{Name: dependency.APIWrite, LastError: "refused"}},
		Unknown: failingSince(dependency.APIWrite, false),
	} {
		e := healthy()
		e.Node.Dependencies = dependencies
		if got := Trace(now, *e, nil).at(finding.PlaceDaemon); got.Verdict != want {
			t.Errorf("got %v (%s), want %v", got.Verdict, got.Message(), want)
		}
	}
}

// TestStoppedNorthdIsTheOnlyFinding follows a start from before the controller has noticed anything until it is not ready.
func TestStoppedNorthdIsTheOnlyFinding(t *testing.T) {
	for _, stage := range []struct {
		controller dependency.States
		want       string
	}{
		{nil, "outage PortOutOfDate"},
		{failingSince(dependency.Northd, false), "outage NorthdUnavailable"},
		{failingSince(dependency.Northd, true), "outage NorthdUnavailable"},
	} {
		check := func(command string, findings []finding.Finding) {
			t.Helper()
			if got := impactsOf(findings); got != stage.want {
				t.Fatalf("%s with %v: got %q, want %q", command, stage.controller, got, stage.want)
			}
			if seen := findings[0].Message(); strings.Contains(seen, "at step") {
				t.Errorf("%s with %v names a step instead of what it waits for: %q", command, stage.controller, seen)
			}
			if advice := findings[0].Advice(); !strings.Contains(advice, "ovn-northd") || strings.Contains(advice, "ovn-controller") {
				t.Errorf("%s with %v advises %q", command, stage.controller, advice)
			}
		}
		for _, step := range []string{evidence.StepAwaitOVN, evidence.StepAwaitAddress} {
			for _, hasEnded := range []bool{false, true} {
				e := healthy()
				e.Node.Dependencies = dependency.States{{Name: dependency.OVNController, LastSuccess: now}}
				e.Controller.Dependencies = stage.controller
				failing(e, step, "")
				e.Node.Add.Ended = time.Time{}
				if hasEnded {
					failing(e, step, "timed out")
					e.Node.Add.Reason = podevent.PortOutOfDate
				}
				check("trace at "+step, Trace(now, *e, nil).Findings())
			}
		}
		e := healthy()
		node := e.Subject.Spec.NodeName
		d := &Daemons{
			Nodes: map[string][]DaemonPod{node: {{IsReady: true}}}, Controllers: map[string][]DaemonPod{"": {{Name: "c", IsReady: true}}},
			Answers: map[string]DaemonAnswer{"c": {Dependencies: stage.controller}},
		}
		ofAdd := OfAdd("", evidence.Add{Step: evidence.StepAwaitOVN, Error: "timed out", Reason: podevent.PortOutOfDate})
		ofAdd.Impact = finding.Outage
		recorded := []finding.Finding{ofAdd}
		check("status", append(OfRelatedObjects(e.Subject, e.NADKey, RelatedObjects{Daemons: d}, recorded), d.Trusted(node, recorded)...))
		if others := OfRelatedObjects(e.Subject, e.NADKey, RelatedObjects{Daemons: d}, nil); len(others) != len(stage.controller.Failing()) {
			t.Errorf("with %v, a running pod has %q", stage.controller, impactsOf(others))
		}
	}
}

// TestNewErrorIsNoFailureYet checks a line that a trace prints above "nothing has failed".
func TestNewErrorIsNoFailureYet(t *testing.T) {
	for _, hasLasted := range []bool{false, true} {
		got := DescribeDependencies(failingSince(dependency.Northd, hasLasted))[0]
		if strings.Contains(got, "failed") != hasLasted || !strings.Contains(got, "refused") {
			t.Errorf("an error that has lasted (%t) reads %q", hasLasted, got)
		}
	}
}

// TestRejectedNADKeepsItsReason checks that trace names the fault as health and the NAD's Event do, and names it once.
func TestRejectedNADKeepsItsReason(t *testing.T) {
	for _, reason := range []string{podevent.InvalidNetworkConfig, podevent.ConflictingNetworkConfig, podevent.NameCollision} {
		e := healthy()
		e.Controller.NADProblems = map[string]string{reason: "x"}
		e.Controller.Problems = map[string]string{podevent.NetworkUnusable: "x"}
		if got := Trace(now, *e, nil).Findings(); impactsOf(got) != "at-risk "+reason || got[0].Subject.Kind != finding.Network {
			t.Errorf("%s: got %+v", reason, got)
		}
	}
}
