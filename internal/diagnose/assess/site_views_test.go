// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// podWith returns a pod whose node has made an observation.
func podWith(t *testing.T, node string, o siterules.Observation, further ...entryproblem.Problem) *corev1.Pod {
	t.Helper()
	verdict, problem := siterules.JudgeWorkload(siterules.WorkloadProbes{Subnet: o, HasOwnPeer: true, CanSend: true})
	if problem.Reason != "" {
		further = append(further, problem)
	}
	e, _, err1 := podnet.EntryIn(bound, "default/lan")
	e.Gateways = []netip.Addr{o.Peer}
	annotation, err2 := podnet.WithEntry("", "default/lan", e)
	annotation, err3 := sitereport.Report{Verdict: verdict}.Write(annotation, "default/lan")
	annotation, err4 := entryproblem.Node.Write(annotation, "default/lan", entryproblem.Report{Problems: further})
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	pod := healthy().Subject
	pod.Spec.NodeName = node
	pod.Annotations[podnet.Annotation] = annotation
	return pod
}

func TestOtherEntriesNarrowASilentGateway(t *testing.T) {
	const all = "switch-port gateway-down mac-filter"
	silent := silentGateway()
	silent.SilentSince = now
	answered := siterules.Observation{Peer: gateway, Reply: outcome.Passed}
	otherSubnet := siterules.Observation{Peer: gateway.Next(), Reply: outcome.Passed}
	unanswered := entryproblem.Problem{Reason: podevent.DHCPRenewalUnanswered, DHCP: entryproblem.DHCPHistory{Since: now}}
	for name, c := range map[string]struct {
		others []*corev1.Pod
		age    time.Duration
		want   string
	}{
		"another node works":          {[]*corev1.Pod{podWith(t, "b", answered)}, time.Hour, "switch-port mac-filter"},
		"it may not have noticed":     {[]*corev1.Pod{podWith(t, "b", answered)}, time.Minute, all},
		"it has another gateway":      {[]*corev1.Pod{podWith(t, "b", otherSubnet)}, time.Hour, all},
		"the same node":               {[]*corev1.Pod{podWith(t, "a", answered)}, time.Hour, all},
		"the repair is being written": {[]*corev1.Pod{podWith(t, "a", answered), podWith(t, "b", answered)}, time.Hour, all},
		"one namespace, early":        {[]*corev1.Pod{podWith(t, "b", answered)}, 3 * time.Minute, all},
		"one namespace, late":         {[]*corev1.Pod{podWith(t, "b", answered)}, 2 * time.Hour, "switch-port mac-filter"},
		"one of its entries is late":  {[]*corev1.Pod{podWith(t, "b", silent), podWith(t, "b", answered)}, time.Hour, "gateway-down switch-port mac-filter"},
	} {
		pod := podWith(t, "a", silent, unanswered)
		views := siterules.NewViews(now.Add(c.age), func(string) *podnet.NetConf { return nil })
		views.IsPartial = strings.HasPrefix(name, "one namespace")
		for _, other := range c.others {
			views.Add(other)
		}
		findings := siterules.Narrowed(pod, "default/lan", Recorded(RecordOf(pod, "default/lan", podnet.Entry{})), func() siterules.Views { return views })
		if len(findings) != 2 || causeNamesOf(findings[0]) != c.want || causeNamesOf(findings[1]) != c.want {
			t.Errorf("%s: got %+v, want the causes %s for the outage and its consequence", name, findings, c.want)
		}
	}
}

func TestProblemOfOlderDaemonHasCandidates(t *testing.T) {
	p := entryproblem.Problem{Reason: podevent.SiteUnreachable, Message: "it is silent; cause unknown; rule out: (1) a; (2) b", Causes: "switch-port,gateway-down"}
	f := attachmentOf(now, *healthy()).problemFinding(p)
	if f.Observations[0].Text != "it is silent" || causeNamesOf(f) != "switch-port gateway-down" {
		t.Errorf("got %+v", f)
	}
}
