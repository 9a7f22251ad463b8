// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

var gatewayAddr = netip.MustParseAddr("192.0.2.1")

func TestJudgeSite(t *testing.T) {
	silent := func(hasAnswered bool, c Comparison) Observation {
		return Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Failed, HasAnswered: hasAnswered, Comparison: c}
	}
	routed := func(relay outcome.Result) Observation {
		o := silent(true, Comparison{Relay: relay})
		o.IsRouted = true
		return o
	}
	for name, c := range map[string]struct {
		Observation
		verdict sitereport.Verdict
		causes  []finding.Candidate
	}{
		"healthy":               {Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 1500, Passes: 1500}, sitereport.Reachable, nil},
		"large probes ignored":  {Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 1500}, sitereport.Reachable, nil},
		"small uplink":          {Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 9000, Passes: 1500, DeviceMTU: 1500}, sitereport.Unreachable, []finding.Candidate{finding.UplinkMTU}},
		"small switch port":     {Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 9000, Passes: 1500, PassedBefore: 9000}, sitereport.Unreachable, []finding.Candidate{finding.SwitchMTU, finding.GatewayMTU}},
		"two small hosts":       {Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 1500, Passes: 1400, IsLimitShared: true}, sitereport.Unreachable, []finding.Candidate{finding.SwitchMTU, finding.GatewayMTU}},
		"one small host":        {Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 9000, Passes: 1500, DeviceMTU: 9000}, sitereport.Reachable, []finding.Candidate{finding.GatewayMTU, finding.SwitchMTU}},
		"nobody to ask":         {Observation{}, sitereport.Unknown, nil},
		"never answered":        {silent(false, Comparison{Sent: outcome.Passed}), sitereport.Unknown, nil},
		"only multicast":        {silent(false, Comparison{Sent: outcome.Passed, Multicast: outcome.Passed}), sitereport.Unreachable, []finding.Candidate{finding.MACFilter}},
		"another host answers":  {silent(true, Comparison{Responder: gatewayAddr.Next()}), sitereport.Reachable, []finding.Candidate{finding.GatewayDown}},
		"lost on the way out":   {silent(true, Comparison{Sent: outcome.Failed, OtherMAC: outcome.Passed}), sitereport.Unreachable, []finding.Candidate{finding.BridgeFlow, finding.BridgeVLAN, finding.Stalled}},
		"lost on the way in":    {silent(true, Comparison{Sent: outcome.Passed, Received: outcome.Passed}), sitereport.Unreachable, []finding.Candidate{finding.BridgeFlow, finding.BridgeVLAN, finding.Stalled}},
		"uplink can't be seen":  {silent(true, Comparison{}), sitereport.Unreachable, []finding.Candidate{finding.SwitchPort, finding.GatewayDown, finding.BridgeFlow}},
		"layer2 under a policy": {routed(outcome.Passed), sitereport.Unknown, nil},
		"layer2 is cut off":     {routed(outcome.Failed), sitereport.Unreachable, []finding.Candidate{finding.Tunnel, finding.GatewayUplink, finding.ReturnRoute}},
	} {
		if j := Judge(c.Observation); j.Verdict != c.verdict || !slices.Equal(j.Causes, c.causes) {
			t.Errorf("%s: got %s: %s", name, j.Verdict, j.Message())
		}
	}
}

func TestWorkingNodeClearsTheGateway(t *testing.T) {
	for _, hasAnswered := range []bool{false, true} {
		j := Judge(Observation{Peer: gatewayAddr, PeerRole: RoleGateway, Reply: outcome.Failed, HasAnswered: hasAnswered, FromNode: true}).GivenWorkingNode("n2", false)
		if j.Verdict != sitereport.Unreachable || !slices.Equal(j.Causes, []finding.Candidate{finding.SwitchPort, finding.MACFilter}) {
			t.Errorf("got %s: %s", j.Verdict, j.Message())
		}
	}
}
