// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package startrules

import (
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestOfFailedStarts(t *testing.T) {
	shop := finding.Subject{Namespace: "shop", Segment: "10"}
	bank := finding.Subject{Namespace: "bank", Segment: "10"}
	elsewhere := finding.Subject{Namespace: "bank", Segment: "20"}
	replicas := func(s FailedStart) []FailedStart { return slices.Repeat([]FailedStart{s}, 40) }
	for _, c := range []struct {
		name    string
		starts  []FailedStart
		blocked int
	}{
		{"replicas on a mistyped VLAN", replicas(FailedStart{Subject: shop}), 0},
		{"two tenants with different typos", []FailedStart{{Subject: shop}, {Subject: elsewhere}}, 0},
		{"one pod that the server doesn't know", []FailedStart{{Subject: shop, NetworkHasWorked: true}}, 0},
		{"replicas with an invalid request", replicas(FailedStart{Subject: shop, NetworkHasWorked: true, InvalidRequest: true}), 0},
		{"others still start", []FailedStart{{Subject: shop, Overtaken: true}, {Subject: bank, Overtaken: true}}, 0},
		{"a network that has worked", replicas(FailedStart{Subject: shop, NetworkHasWorked: true}), 40},
		{"two tenants, beside typos", []FailedStart{{Subject: shop}, {Subject: bank}, {Subject: elsewhere}, {Subject: shop, InvalidRequest: true}}, 2},
	} {
		c.starts[0].Reason = podevent.NoDHCPOffer
		findings := OfFailedStarts(c.starts)
		if own := findings[1]; own.Reason != podevent.NoDHCPOffer || own.Subject.Kind != finding.Start {
			t.Errorf("%s: the first workload doesn't count under its own reason: %+v", c.name, own)
		}
		if len(findings) != len(c.starts)+1 {
			t.Errorf("%s: %d findings for %d workloads", c.name, len(findings), len(c.starts))
		}
		blocked := slices.DeleteFunc(findings, func(f finding.Finding) bool { return f.Reason != podevent.NoWorkloadStarts })
		if len(blocked) != c.blocked {
			t.Errorf("%s: %d workloads have the reason %s, want %d", c.name, len(blocked), podevent.NoWorkloadStarts, c.blocked)
		}
	}
}
