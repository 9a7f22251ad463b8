// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestTraceNamesUnpluggedServer(t *testing.T) {
	const seen = "the gateway is silent; the lease is from DHCP server 192.168.1.1"
	recorded := siterules.Judgement{Reason: podevent.GatewaySilent, Evidence: seen, Causes: []finding.Candidate{finding.SecondServer, finding.GatewayDown}}
	plain := siterules.Judgement{Reason: podevent.GatewaySilent, Evidence: "the gateway is silent", Causes: recorded.Causes[1:]}
	for _, j := range []siterules.Judgement{recorded, plain} {
		e := withNodeProblem(t, healthy().Subject.Annotations[podnet.Annotation], j.Problem())
		e.Node.Reachability = &evidence.Reachability{
			Verdict: "unreachable", Reason: plain.Reason, Evidence: plain.Evidence, Causes: plain.Causes, Silent: true, Peer: netip.MustParseAddr("10.1.192.1"),
		}
		got := tracedAt(e, finding.PlaceGateway)
		if len(got.Causes) != len(j.Causes) || got.Causes[0].Name != j.Causes[0].Name || !strings.Contains(got.Message(), j.Evidence) {
			t.Errorf("got %q, want what the entry says: %q", got.Message(), j.Message())
		}
	}
}
