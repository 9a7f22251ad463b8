// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
)

func silentGateway() SiteObservation {
	o := SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Failed, HasAnswered: true}
	o.Sent = outcome.Passed
	o.OwnMAC = outcome.Failed
	return o
}

func TestTraceNarrowsDownASilentGateway(t *testing.T) {
	for name, c := range map[string]struct {
		isQuiet, hasDHCP bool
		workingNode      string
		causes           []Cause
	}{
		"nothing else is known":    {isQuiet: true, causes: []Cause{SwitchPort, GatewayDown, MACFilter}},
		"it answers elsewhere":     {workingNode: "node2", causes: []Cause{SwitchPort, MACFilter}},
		"and nothing arrives here": {isQuiet: true, workingNode: "node2", causes: []Cause{SwitchPort}},
		"DHCP passes the port":     {isQuiet: true, hasDHCP: true, workingNode: "node2", causes: []Cause{MACFilter, Inspection}},
	} {
		o := silentGateway()
		o.IsQuiet = c.isQuiet
		e := healthy()
		e.WorkingNode = c.workingNode
		e.Node.Reachability = ReachabilityOf(o, true)
		if !c.hasDHCP {
			e.Node.Servers = Servers{}
		}
		a := attachmentOf(now, *e)
		r := lookAtGateway(a)
		if !slices.Equal(a.measured().Causes, c.causes) || len(r.Causes) != len(c.causes) {
			t.Errorf("%s: got %s: %s", name, r.Message(), r.Advice())
		}
	}
}

func TestEntryKeepsCausesAndRemedies(t *testing.T) {
	for _, o := range []SiteObservation{silentGateway(), {IsReflected: true}} {
		j := JudgeSite(o)
		stored := entryproblem.Trim([]entryproblem.Problem{IsolationProblem(o)})[0]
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
		if got, p := JudgeWorkload(WorkloadProbes{Subnet: o, HasOwnPeer: true}); got != want {
			t.Errorf("got %s (%s), want %s", got, p.Message, want)
		}
	}
}

func TestTraceNamesTheSubnetOnOffer(t *testing.T) {
	for offer, want := range map[string]string{"172.16.0.9/24": "other-subnet gateway-down", gateway.String() + "/24": "gateway-down mac-filter arp-inspection"} {
		e := healthy()
		e.Node.Reachability = ReachabilityOf(silentGateway(), true)
		e.Node.Servers.Servers = []Server{server("172.16.0.1", offer)}
		if f := Trace(now, *e).Findings()[0]; causeNamesOf(f) != want {
			t.Errorf("with an offer of %s: got %s, want the causes %s", offer, f.Message(), want)
		}
	}
}

func TestServerThatIgnoresItsOwnClientIsARisk(t *testing.T) {
	for want, holder := range map[string]*Reply{"at-risk DHCPServerSilent": {SilentServer: gateway}, "advice DHCPServerSilent": {}} {
		e := healthy()
		e.Node.Servers = Servers{}
		e.Node.LeaseHolder = holder
		if got := impactsOf(Trace(now, *e).Findings()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTraceNamesHostWithTheSameMAC(t *testing.T) {
	e := healthy()
	e.Node.OtherHolder = &Reply{MAC: attachmentOf(now, *e).entry.MAC.String()}
	if f := Trace(now, *e).Findings()[0]; causeNamesOf(f) != MACInUse.Name {
		t.Errorf("got %s: %s", f.Message(), f.Advice())
	}
}
