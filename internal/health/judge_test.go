// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"net/netip"
	"slices"
	"testing"
)

var gateway = netip.MustParseAddr("192.0.2.1")

func TestJudge(t *testing.T) {
	silent := func(hasAnswered bool, c Comparison) Observation {
		return Observation{Peer: gateway, Reply: Failed, HasAnswered: hasAnswered, Comparison: c}
	}
	routed := func(relay Result) Observation {
		o := silent(true, Comparison{Relay: relay})
		o.IsRouted = true
		return o
	}
	for name, c := range map[string]struct {
		Observation
		verdict Verdict
		causes  []Cause
	}{
		"healthy":               {Observation{Peer: gateway, Reply: Passed, MTU: 1500, Passes: 1500}, Reachable, nil},
		"large probes ignored":  {Observation{Peer: gateway, Reply: Passed, MTU: 1500}, Reachable, nil},
		"small uplink":          {Observation{Peer: gateway, Reply: Passed, MTU: 9000, Passes: 1500, DeviceMTU: 1500}, Unreachable, []Cause{UplinkMTU}},
		"small switch port":     {Observation{Peer: gateway, Reply: Passed, MTU: 9000, Passes: 1500, PassedBefore: 9000}, Unreachable, []Cause{SwitchMTU, GatewayMTU}},
		"two small hosts":       {Observation{Peer: gateway, Reply: Passed, MTU: 1500, Passes: 1400, IsLimitShared: true}, Unreachable, []Cause{SwitchMTU, GatewayMTU}},
		"one small host":        {Observation{Peer: gateway, Reply: Passed, MTU: 9000, Passes: 1500, DeviceMTU: 9000}, Reachable, []Cause{GatewayMTU, SwitchMTU}},
		"nobody to ask":         {Observation{}, Unknown, nil},
		"never answered":        {silent(false, Comparison{Sent: Passed}), Unknown, nil},
		"only multicast":        {silent(false, Comparison{Sent: Passed, Multicast: Passed}), Unreachable, []Cause{MACFilter}},
		"another host answers":  {silent(true, Comparison{Witness: gateway.Next()}), Reachable, []Cause{GatewayDown}},
		"lost on the way out":   {silent(true, Comparison{Sent: Failed, OtherMAC: Passed}), Unreachable, []Cause{BridgeFlow, BridgeVLAN, Stalled}},
		"lost on the way in":    {silent(true, Comparison{Sent: Passed, Received: Passed}), Unreachable, []Cause{BridgeFlow, BridgeVLAN, Stalled}},
		"uplink can't be seen":  {silent(true, Comparison{}), Unreachable, []Cause{SwitchPort, GatewayDown, BridgeFlow}},
		"layer2 under a policy": {routed(Passed), Unknown, nil},
		"layer2 is cut off":     {routed(Failed), Unreachable, []Cause{Tunnel, GatewayUplink, ReturnRoute}},
	} {
		if j := Judge(c.Observation); j.Verdict != c.verdict || !slices.Equal(j.Causes, c.causes) {
			t.Errorf("%s: got %s: %s", name, j.Verdict, j.Message())
		}
	}
}

func TestWorkingNodeClearsTheGateway(t *testing.T) {
	for _, hasAnswered := range []bool{false, true} {
		j := Judge(Observation{Peer: gateway, Reply: Failed, HasAnswered: hasAnswered, FromNode: true}).GivenWorkingNode("n2")
		if j.Verdict != Unreachable || !slices.Equal(j.Causes, []Cause{SwitchPort, MACFilter}) {
			t.Errorf("got %s: %s", j.Verdict, j.Message())
		}
	}
}
