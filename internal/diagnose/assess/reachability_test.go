// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func silentGateway() siterules.Observation {
	o := siterules.Observation{Peer: gateway, PeerRole: siterules.RoleGateway, Reply: outcome.Failed, HasAnswered: true}
	o.Sent = outcome.Passed
	o.OwnMAC = outcome.Failed
	return o
}

func TestTraceNarrowsDownASilentGateway(t *testing.T) {
	for name, c := range map[string]struct {
		isQuiet, hasDHCP bool
		workingNode      string
		causes           []finding.Candidate
	}{
		"nothing else is known":    {isQuiet: true, causes: []finding.Candidate{finding.SwitchPort, finding.GatewayDown, finding.MACFilter}},
		"it answers elsewhere":     {workingNode: "node2", causes: []finding.Candidate{finding.SwitchPort, finding.MACFilter}},
		"and nothing arrives here": {isQuiet: true, workingNode: "node2", causes: []finding.Candidate{finding.SwitchPort}},
		"DHCP passes the port":     {isQuiet: true, hasDHCP: true, workingNode: "node2", causes: []finding.Candidate{finding.MACFilter, finding.Inspection}},
	} {
		o := silentGateway()
		o.IsQuiet = c.isQuiet
		e := healthy()
		e.WorkingNode = c.workingNode
		e.Node.Reachability = siterules.ReachabilityOf(o, true)
		if !c.hasDHCP {
			e.Node.Servers = evidence.Servers{}
		}
		a := attachmentOf(now, *e)
		r := checkGateway(a)
		if !slices.Equal(a.measured().Causes, c.causes) || len(r.Causes) != len(c.causes) {
			t.Errorf("%s: got %s: %s", name, r.Message(), r.Advice())
		}
	}
}

func TestEntryKeepsCausesAndRemedies(t *testing.T) {
	for _, o := range []siterules.Observation{silentGateway(), {IsReflected: true}} {
		j := siterules.Judge(o)
		stored := entryproblem.Trim([]entryproblem.Problem{siterules.IsolationProblem(o)})[0]
		got := attachmentOf(now, *healthy()).problemFinding(stored)
		if want := failedBy(j); got.Message() != want.Message() || !slices.Equal(got.Causes, want.Causes) || got.Advice() != want.Advice() {
			t.Errorf("status has %+v, but trace has %+v", got, want)
		}
		if got.Subject.Kind != finding.Workload {
			t.Errorf("the fault of one workload has the subject %+v", got.Subject)
		}
	}
}

func TestOneSenderSaysNothingAboutAnIdleNIC(t *testing.T) {
	o := silentGateway()
	o.OtherMAC = outcome.Passed
	for neighbor, want := range map[outcome.Result]sitereport.Verdict{outcome.Untested: sitereport.Unknown, outcome.Failed: sitereport.Unreachable} {
		o.Neighbor = neighbor
		if got, p := siterules.JudgeWorkload(siterules.WorkloadProbes{Subnet: o, HasOwnPeer: true}); got != want {
			t.Errorf("got %s (%s), want %s", got, p.Message, want)
		}
	}
}

func TestTraceNamesTheSubnetOnOffer(t *testing.T) {
	for offer, want := range map[string]string{"172.16.0.9/24": "other-subnet gateway-down", gateway.String() + "/24": "gateway-down mac-filter arp-inspection"} {
		e := healthy()
		e.Node.Reachability = siterules.ReachabilityOf(silentGateway(), true)
		e.Node.Servers.Servers = []evidence.Server{server("172.16.0.1", offer)}
		if f := Trace(now, *e, nil).Findings()[0]; causeNamesOf(f) != want {
			t.Errorf("with an offer of %s: got %s, want the causes %s", offer, f.Message(), want)
		}
	}
}

func TestServerThatIgnoresItsOwnClientIsARisk(t *testing.T) {
	for want, holder := range map[string]*evidence.Reply{"at-risk DHCPServerSilent": {SilentServer: gateway}, "advice DHCPServerSilent": {}} {
		e := healthy()
		e.Node.Servers = evidence.Servers{}
		e.Node.LeaseHolder = holder
		if got := impactsOf(Trace(now, *e, nil).Findings()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTraceNamesHostWithTheSameMAC(t *testing.T) {
	e := healthy()
	e.Node.OtherHolder = &evidence.Reply{MAC: attachmentOf(now, *e).entry.MAC.String()}
	if f := Trace(now, *e, nil).Findings()[0]; causeNamesOf(f) != finding.MACInUse.Name {
		t.Errorf("got %s: %s", f.Message(), f.Advice())
	}
}

var gateway = netip.MustParseAddr("192.0.2.1")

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

func TestSilentGatewayExplainsAnUnconfirmedAddress(t *testing.T) {
	for isSilent, want := range map[bool]string{false: "advice AddressUnconfirmed", true: "outage SiteUnreachable"} {
		e := withNodeProblem(t, bound, entryproblem.Problem{Reason: podevent.AddressUnconfirmed, Message: "x", Advisory: true})
		if isSilent {
			cutOff(e)
		}
		if got := impactsOf(Trace(now, *e, nil).Findings()); got != want {
			t.Errorf("silent gateway: %t; got %q, want %q", isSilent, got, want)
		}
	}
}
