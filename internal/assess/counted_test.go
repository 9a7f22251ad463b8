// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/evidence"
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
