// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
)

var gateway = netip.MustParseAddr("192.0.2.1")

func TestJudgeSite(t *testing.T) {
	silent := func(hasAnswered bool, c SiteComparison) SiteObservation {
		return SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Failed, HasAnswered: hasAnswered, SiteComparison: c}
	}
	routed := func(relay outcome.Result) SiteObservation {
		o := silent(true, SiteComparison{Relay: relay})
		o.IsRouted = true
		return o
	}
	for name, c := range map[string]struct {
		SiteObservation
		verdict sitereport.Verdict
		causes  []Cause
	}{
		"healthy":               {SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 1500, Passes: 1500}, sitereport.Reachable, nil},
		"large probes ignored":  {SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 1500}, sitereport.Reachable, nil},
		"small uplink":          {SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 9000, Passes: 1500, DeviceMTU: 1500}, sitereport.Unreachable, []Cause{UplinkMTU}},
		"small switch port":     {SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 9000, Passes: 1500, PassedBefore: 9000}, sitereport.Unreachable, []Cause{SwitchMTU, GatewayMTU}},
		"two small hosts":       {SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 1500, Passes: 1400, IsLimitShared: true}, sitereport.Unreachable, []Cause{SwitchMTU, GatewayMTU}},
		"one small host":        {SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Passed, MTU: 9000, Passes: 1500, DeviceMTU: 9000}, sitereport.Reachable, []Cause{GatewayMTU, SwitchMTU}},
		"nobody to ask":         {SiteObservation{}, sitereport.Unknown, nil},
		"never answered":        {silent(false, SiteComparison{Sent: outcome.Passed}), sitereport.Unknown, nil},
		"only multicast":        {silent(false, SiteComparison{Sent: outcome.Passed, Multicast: outcome.Passed}), sitereport.Unreachable, []Cause{MACFilter}},
		"another host answers":  {silent(true, SiteComparison{Witness: gateway.Next()}), sitereport.Reachable, []Cause{GatewayDown}},
		"lost on the way out":   {silent(true, SiteComparison{Sent: outcome.Failed, OtherMAC: outcome.Passed}), sitereport.Unreachable, []Cause{BridgeFlow, BridgeVLAN, Stalled}},
		"lost on the way in":    {silent(true, SiteComparison{Sent: outcome.Passed, Received: outcome.Passed}), sitereport.Unreachable, []Cause{BridgeFlow, BridgeVLAN, Stalled}},
		"uplink can't be seen":  {silent(true, SiteComparison{}), sitereport.Unreachable, []Cause{SwitchPort, GatewayDown, BridgeFlow}},
		"layer2 under a policy": {routed(outcome.Passed), sitereport.Unknown, nil},
		"layer2 is cut off":     {routed(outcome.Failed), sitereport.Unreachable, []Cause{Tunnel, GatewayUplink, ReturnRoute}},
	} {
		if j := JudgeSite(c.SiteObservation); j.Verdict != c.verdict || !slices.Equal(j.Causes, c.causes) {
			t.Errorf("%s: got %s: %s", name, j.Verdict, j.Message())
		}
	}
}

func TestWorkingNodeClearsTheGateway(t *testing.T) {
	for _, hasAnswered := range []bool{false, true} {
		j := JudgeSite(SiteObservation{Peer: gateway, PeerRole: RoleGateway, Reply: outcome.Failed, HasAnswered: hasAnswered, FromNode: true}).givenWorkingNode("n2", false)
		if j.Verdict != sitereport.Unreachable || !slices.Equal(j.Causes, []Cause{SwitchPort, MACFilter}) {
			t.Errorf("got %s: %s", j.Verdict, j.Message())
		}
	}
}
