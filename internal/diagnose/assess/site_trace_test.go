// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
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
		r := lookAtGateway(a)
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
		if f := Trace(now, *e).Findings()[0]; causeNamesOf(f) != want {
			t.Errorf("with an offer of %s: got %s, want the causes %s", offer, f.Message(), want)
		}
	}
}

func TestServerThatIgnoresItsOwnClientIsARisk(t *testing.T) {
	for want, holder := range map[string]*evidence.Reply{"at-risk DHCPServerSilent": {SilentServer: gateway}, "advice DHCPServerSilent": {}} {
		e := healthy()
		e.Node.Servers = evidence.Servers{}
		e.Node.LeaseHolder = holder
		if got := impactsOf(Trace(now, *e).Findings()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTraceNamesHostWithTheSameMAC(t *testing.T) {
	e := healthy()
	e.Node.OtherHolder = &evidence.Reply{MAC: attachmentOf(now, *e).entry.MAC.String()}
	if f := Trace(now, *e).Findings()[0]; causeNamesOf(f) != finding.MACInUse.Name {
		t.Errorf("got %s: %s", f.Message(), f.Advice())
	}
}

var gateway = netip.MustParseAddr("192.0.2.1")
