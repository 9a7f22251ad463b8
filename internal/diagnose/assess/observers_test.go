// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withoutTrace replaces the node's answer with that of a daemon whose observer trace is turned off.
func withoutTrace(e *evidence.Evidence) {
	e.Node = &evidence.Node{Name: e.Node.Name, DisabledObservers: observer.Set{observer.Trace}}
}

func TestTraceWithDisabledObservers(t *testing.T) {
	type change = func(*evidence.Evidence)
	without := func(names ...observer.Name) change {
		return func(e *evidence.Evidence) { e.Node.DisabledObservers = names }
	}
	withFields := func(fields string) change {
		return func(e *evidence.Evidence) {
			e.Subject.Annotations[podnet.Annotation] = strings.Replace(bound, `"ipam_mode"`, fields+`,"ipam_mode"`, 1)
		}
	}
	failedAdd := func(e *evidence.Evidence) { failing(e, evidence.StepAcquireLease, "no lease") }
	unbound := func(e *evidence.Evidence) { e.Controller.Port.Bound = false }
	withoutOVS := func(e *evidence.Evidence) {
		e.Node.Dependencies = dependency.States{{Name: dependency.VSwitchd, Failing: true, LastError: "stalled"}}
	}
	otherNode := func(e *evidence.Evidence) { e.Node.Name = "node2" }
	optedIn := func(e *evidence.Evidence) {
		e.NADResource = lanResource
	}
	const granted = `"audit_grant":{}`
	for name, test := range map[string]struct {
		changes []change
		// want has, by place, the verdict or the observer that is turned off. stop is the reason of the first failure.
		want       map[string]string
		stop, text string
	}{
		"trace": {changes: []change{withoutTrace}, text: "nothing has failed, but the node has 9 checks turned off", want: map[string]string{
			"node daemon": "ok", "Open vSwitch": "trace", "bridge mapping": "trace", finding.PlaceInterface: "trace", "DHCP server": "trace",
			finding.PlaceGateway: "trace", finding.PlaceMTU: "trace", finding.PlaceDrops: "trace", "logical port": "ok", "binding": "ok", finding.PlaceLease: "ok",
		}},
		"trace, in words":                         {changes: []change{withoutTrace}, text: "Open vSwitch         this check is turned off (observer trace)"},
		"trace, and the controller knows a fault": {changes: []change{unbound, withoutTrace}, stop: podevent.PortNotBound},
		"trace, and a dependency fails":           {changes: []change{withoutTrace, withoutOVS}, stop: podevent.OpenVSwitchUnavailable, text: "stalled"},
		"trace, on another node":                  {changes: []change{otherNode, withoutTrace}, stop: podevent.TraceMisdirected},
		"trace, and the ADD has failed":           {changes: []change{failedAdd, withoutTrace}, stop: podevent.NotAttached, text: "the cause is not checked, because the observer trace is turned off"},
		"trace, in audit mode": {
			changes: []change{withFields(granted + `,"audit_report":{"would_drop":["ForeignAddress"],"observed":true}`), withoutTrace},
			want:    map[string]string{finding.PlaceAudit: "warning"}, text: "Enforce would have dropped frames (ForeignAddress)",
		},
		"drops":                  {changes: []change{without(observer.Drops)}, want: map[string]string{finding.PlaceDrops: "drops", finding.PlaceInterface: "ok"}, text: "1 check turned off"},
		"audit":                  {changes: []change{withFields(granted), without(observer.Audit)}, want: map[string]string{finding.PlaceAudit: "audit"}, text: "port security stays enforced"},
		"audit, without a grant": {changes: []change{without(observer.Audit)}, want: map[string]string{finding.PlaceAudit: ""}},
		"audit is only pending":  {changes: []change{withFields(granted)}, want: map[string]string{finding.PlaceAudit: "warning"}},
		"scheduling":             {changes: []change{optedIn, without(observer.Scheduling)}, want: map[string]string{"scheduling": "scheduling"}},
		"those that trace does without": {
			changes: []change{without(observer.Capture, observer.Problems, observer.SiteProbes)},
			want:    map[string]string{finding.PlaceInterface: "ok", finding.PlaceGateway: "ok"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthy()
			for _, change := range test.changes {
				change(e)
			}
			results := Trace(now, *e, nil)
			text := textOf(results.Rows())
			got := map[string]string{}
			stop := ""
			for _, r := range results {
				got[r.Place] = cmp.Or(string(r.TurnedOff), string(r.Verdict))
				if r.TurnedOff != "" && r.Verdict != Unknown {
					t.Errorf("%s is turned off, but has the verdict %s", r.Place, r.Verdict)
				}
				if r.hasFailed() {
					stop = cmp.Or(stop, r.Reason)
				}
			}
			for place, want := range test.want {
				if got[place] != want {
					t.Errorf("%s: got %q, want %q", place, got[place], want)
				}
			}
			if stop != test.stop || !strings.Contains(text, test.text) || strings.Contains(text, "older") || strings.Contains(text, notAsked) {
				t.Errorf("got the failure %q, want %q and %q:\n%s", stop, test.stop, test.text, text)
			}
		})
	}
}

func TestNoPacketPassesWithoutTrace(t *testing.T) {
	e := healthy()
	withoutTrace(e)
	results := CheckInbound(*e)
	for _, p := range Packets(*e) {
		results = append(results, CheckPacket(p))
	}
	for _, r := range results {
		if r.TurnedOff != observer.Trace || !strings.Contains(r.Message(), "turned off") {
			t.Errorf("got %+v", r.Row())
		}
	}
	if len(results) != 4 {
		t.Errorf("got %d results, want those of three packets and of the node's ports", len(results))
	}
}

func TestNodeWithoutTraceIsNotCompared(t *testing.T) {
	e := healthy()
	withoutTrace(e)
	if questions := ServerQuestions(*e); len(questions) > 0 {
		t.Errorf("its empty answer has led to the questions %+v", questions)
	}
	var summary nodesSummary
	summary.add(e.Node, true)
	if summary != (nodesSummary{}) {
		t.Errorf("it counts: %+v", summary)
	}
}

func TestPendingPodWithoutScheduling(t *testing.T) {
	bare := &corev1.Node{}
	bare.Name = "off"
	for name, test := range map[string]struct {
		nodes        []*corev1.Node
		reason, text string
	}{
		"no node offers it":  {[]*corev1.Node{bare}, podevent.NoNodeForNetwork, "because the observer scheduling is turned off"},
		"an earlier report":  {[]*corev1.Node{nodeWithLAN("off", noderesource.Testing)}, podevent.NoNodeForNetwork, "because the observer scheduling is turned off"},
		"an earlier offer":   {[]*corev1.Node{nodeWithLAN("off", "")}, podevent.PodNotRunning, "have room on off"},
		"another node is on": {[]*corev1.Node{bare, nodeWithLAN("on", noderesource.NoMapping)}, podevent.NoNodeForNetwork, "has no bridge"},
	} {
		e := healthy()
		e.Subject.Spec = corev1.PodSpec{Containers: requestingLAN(1)}
		e.Placement = &evidence.Placement{Nodes: test.nodes, SchedulingOff: map[string]bool{"off": true}}
		if r := attachmentOf(now, *e).unscheduled(); r.Reason != test.reason || !strings.Contains(r.Message(), test.text) {
			t.Errorf("%s: got %s: %s", name, r.Reason, r.Message())
		}
	}
}

func TestStartingPodWithoutTrace(t *testing.T) {
	for name, test := range map[string]struct {
		age     time.Duration
		events  []podevent.Problem
		verdict Verdict
	}{
		"nothing is known to have failed": {age: 15 * time.Second, verdict: Unknown},
		"the kubelet reports a failure":   {age: time.Minute, events: []podevent.Problem{{Reason: podevent.FailedCreatePodSandBox, Message: "no lease"}}, verdict: Failed},
		"it has waited for too long":      {age: time.Hour, verdict: Failed},
	} {
		e := healthy()
		failing(e, evidence.StepAcquireLease, "")
		withoutTrace(e)
		delete(e.Subject.Annotations, podnet.Annotation)
		e.Subject.Status = corev1.PodStatus{Phase: corev1.PodPending}
		e.Subject.CreationTimestamp.Time = now.Add(-test.age)
		e.Events = test.events
		results := Trace(now, *e, nil)
		call := results[slices.IndexFunc(results, func(r Result) bool { return r.Place == finding.PlaceCall })]
		isOff := test.verdict == Unknown
		if call.Verdict != test.verdict || (call.TurnedOff != "") != isOff || hasReason(results.Findings(), podevent.PodStarting) != isOff {
			t.Errorf("%s:\n%s", name, textOf(results.Rows()))
		}
	}
}
