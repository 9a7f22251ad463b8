// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestOfPortUsage(t *testing.T) {
	for usage, want := range map[evidence.PortUsage]int{
		{Count: 189, Limit: 211, Enforced: true}:        0,
		{Count: 190, Limit: 211, Enforced: true}:        1,
		{Count: 199, Limit: 200}:                        0,
		{Count: 200, Limit: 200}:                        1,
		{Count: 500}:                                    0,
		{Count: 500, Backlog: &evidence.SmallBacklog{}}: 1,
	} {
		if got := OfPortUsage("n1", "10", &usage); len(got) != want {
			t.Errorf("%+v: got %v, want %d findings", usage, got, want)
		}
	}
}

func TestLeaseOfBrokenInterfaceIsNotCounted(t *testing.T) {
	for other, want := range map[string]bool{podevent.InterfaceBroken: false, podevent.FramesDropped: true} {
		got := finding.WithoutConsequences([]finding.Finding{{Reason: podevent.DHCPLeaseLost, Impact: finding.Outage}, {Reason: other, Impact: finding.Outage}})
		if !hasReason(got, other) || hasReason(got, podevent.DHCPLeaseLost) != want {
			t.Errorf("beside %s: got %v", other, got)
		}
	}
}

func TestDeadGatewayExplainsOnlyASilentServer(t *testing.T) {
	for test, want := range map[entryproblem.ServerTest]bool{entryproblem.ServerSilent: false, entryproblem.ServerAnswers: true} {
		problems := []entryproblem.Problem{
			{Reason: podevent.GatewaySilent, Causes: finding.GatewayDown.Name},
			{Reason: podevent.DHCPLeaseLost, DHCP: entryproblem.DHCPHistory{Since: now, ServerTest: test}},
		}
		if got := LacksLease(Record{Pod: healthy().Subject, NodeProblems: problems}); got != want {
			t.Errorf("the server's test is %q: the lost lease counts by itself: %t, want %t", test, got, want)
		}
	}
}
