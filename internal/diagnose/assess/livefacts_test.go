// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func withNodeProblem(t *testing.T, annotation string, p entryproblem.Problem) *evidence.Evidence {
	t.Helper()
	e := healthy()
	annotation, err := entryproblem.Node.Write(annotation, e.NADKey, entryproblem.Report{Problems: []entryproblem.Problem{p}})
	if err != nil {
		t.Fatal(err)
	}
	e.Subject.Annotations[podnet.Annotation] = annotation
	return e
}

func TestTraceNamesEditOfVLAN(t *testing.T) {
	for _, vlanAtAdd := range []int{0, 100} {
		for untaggedOffer, want := range map[string]string{"10.1.192.9/24": "wrong-vlan", "10.9.0.7/24": "wrong-vlan switch-port gateway-down"} {
			e := healthy()
			n := e.Node
			n.PhysicalNetwork = "physnet"
			n.VLAN = vlanAtAdd
			n.FollowsEdit = vlanAtAdd != e.VLAN
			n.MovedFrom = &uplink.Settings{PhysicalNetwork: "physnet"}
			n.Servers.Servers = nil
			n.Elsewhere = map[int]evidence.Servers{0: {Servers: []evidence.Server{server("10.9.0.1", untaggedOffer)}}}
			n.Reachability = &evidence.Reachability{
				Verdict: "unreachable", Harmful: true, Reason: podevent.SiteUnreachable, Peer: netip.MustParseAddr("10.1.192.1"), Silent: true, Causes: []finding.Candidate{finding.SwitchPort, finding.GatewayDown},
			}
			f := Trace(now, *e, nil).Findings()[0]
			if causeNamesOf(f) != want || !strings.Contains(f.Message(), "from physical network physnet, untagged") {
				t.Errorf("ADD on VLAN %d: got %q, want the edit and the cause %s", vlanAtAdd, f.Message(), want)
			}
			e.WorkingNode = "node2"
			if f := Trace(now, *e, nil).Findings()[0]; causeNamesOf(f) != finding.SwitchPort.Name {
				t.Errorf("the new VLAN works on another node, but got %q", f.Message())
			}
		}
	}
}

func TestImpactOfInvalidPolicy(t *testing.T) {
	ingress := []string{"Ingress"}
	for name, test := range map[string]struct {
		policies []evidence.Policy
		want     finding.Impact
	}{
		"blocks ingress":        {[]evidence.Policy{{Name: "default/bad", Isolates: ingress}}, finding.Outage},
		"is not in force":       {[]evidence.Policy{{Name: "default/deny", Isolates: ingress}}, finding.AtRisk},
		"another policy allows": {[]evidence.Policy{{Name: "default/bad", Isolates: ingress}, {Name: "default/all", Isolates: ingress, Allows: ingress}}, finding.AtRisk},
		"lacks only some rules": {[]evidence.Policy{{Name: "default/bad", Isolates: []string{"Ingress", "Egress"}, Allows: ingress}}, finding.AtRisk},
	} {
		e := healthy()
		e.Controller.Policies = test.policies
		e.Controller.ObjectProblems = []evidence.ObjectProblem{{Kind: "MultiNetworkPolicy", Namespace: "default", Name: "bad", Reason: podevent.InvalidPolicy}}
		if f := Trace(now, *e, nil).Findings()[0]; f.Reason != podevent.InvalidPolicy || f.Impact != test.want {
			t.Errorf("%s: got %s %s, want %s", name, f.Impact, f.Reason, test.want)
		}
	}
}

func TestTraceWarnsOfMissingSubnetRoute(t *testing.T) {
	e := healthy()
	e.Node.LacksSubnetRoute = true
	if r := tracedAt(e, finding.PlaceInterface); r.Verdict != Warning || !strings.Contains(r.Message(), "10.1.192.0/24") {
		t.Errorf("got %+v, want a warning about the subnet", r.Row())
	}
}

func TestSurveyRefinesRecordedLeaseProblem(t *testing.T) {
	gateway := netip.MustParseAddr("10.1.192.1")
	history := entryproblem.DHCPHistory{Since: now, Address: netip.MustParseAddr("10.1.192.142"), Server: gateway, ServerTest: entryproblem.ServerSilent}
	for reason, annotation := range map[string]string{podevent.DHCPRenewalUnanswered: bound, podevent.DHCPLeaseLost: lost} {
		e := withNodeProblem(t, annotation, entryproblem.Problem{Reason: reason, Message: "x", DHCP: history})
		e.Node.Reachability = &evidence.Reachability{Verdict: "reachable", Peer: gateway, Passes: 1500}
		if r := tracedAt(e, finding.PlaceLease); !strings.Contains(r.Message(), "answers the node now") {
			t.Errorf("%s, repaired server: got %q", reason, r.Message())
		}
		e.Node.Servers.Servers = nil
		if r := tracedAt(e, finding.PlaceLease); causeNamesOf(r.Finding) != "server-down dhcp-filter" {
			t.Errorf("%s, silent server: got %q", reason, r.Message())
		}
		e.Node.LeaseHolder = &evidence.Reply{From: []netip.Addr{gateway}}
		if r := tracedAt(e, finding.PlaceLease); causeNamesOf(r.Finding) != "unknown" {
			t.Errorf("%s, server for known clients: got %q", reason, r.Message())
		}
	}
}

func TestTraceDoesNotReferToItself(t *testing.T) {
	dropping := withNodeProblem(t, bound, entryproblem.Problem{Reason: podevent.PortSecurityDropped, Message: "x; trace shows what to do"})
	withoutExec(dropping)
	refused := healthy()
	failing(refused, evidence.StepAwaitGrant, "x; trace shows whether it can be granted")
	for _, e := range []*evidence.Evidence{dropping, refused} {
		if got := Trace(now, *e, nil).Findings()[0].Message(); got != "x" {
			t.Errorf("got %q, want only the observation", got)
		}
	}
}

func TestDropsAreUnknownIfNodeIsNotAsked(t *testing.T) {
	e := healthy()
	withoutExec(e)
	if !slices.ContainsFunc(Trace(now, *e, nil), func(r Result) bool { return r.Place == finding.PlaceDrops && r.Verdict == Unknown }) {
		t.Error("no row says that dropped frames are unknown")
	}
}

func TestSilentControllerIsNoFaultOfTheNode(t *testing.T) {
	e := healthy()
	e.Controller = nil
	e.ControllerError = errors.New("no pod")
	if got := tracedAt(e, finding.PlaceController).Subject; got.Kind != finding.Network {
		t.Errorf("the subject is %s, want the network", got)
	}
}
