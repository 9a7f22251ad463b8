// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"net"
	"slices"
	"testing"
)

func TestUplinks(t *testing.T) {
	patch := func(peer string) []portInterface {
		return []portInterface{{kind: "patch", options: map[string]string{"peer": peer}}}
	}
	w := bridgeLayout{
		integrationBridge: {"pod": {{mtu: 1400}}, "int-to-ex": patch("ex-to-int"), "int-to-lan": patch("lan-to-int")},
		"br-ex": {
			"br-ex": {{kind: "internal", mtu: 1300}}, "bond0": {{mtu: 9000, down: true}, {mtu: 1500}},
			"ex-to-int": patch("int-to-ex"), "ex-to-lan": patch("lan-to-ex"),
		},
		"br-lan":   {"lan-to-int": patch("int-to-lan"), "lan-to-ex": patch("ex-to-lan")},
		"br-down":  {"eth2": {{kind: "system", mtu: 1500, down: true}}},
		"br-empty": {"nowhere": patch("missing")},
	}
	bond := []Device{{Name: "bond0", MTU: 1500}}
	for bridge, want := range map[string][]Device{"br-ex": bond, "br-lan": bond, "br-down": {{Name: "eth2", MTU: 1500, Down: true}}, "br-empty": nil} {
		if got := w.uplinks(bridge, map[string]bool{integrationBridge: true}); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", bridge, got, want)
		}
	}
}

func TestTunnelOverhead(t *testing.T) {
	for _, test := range []struct {
		kind, remote string
		want         int
	}{{"geneve", "192.0.2.1", 58}, {"geneve", "2001:db8::1", 78}, {"vxlan", "192.0.2.1", 50}} {
		if got := tunnelOverhead(test.kind, net.ParseIP(test.remote)); got != test.want {
			t.Errorf("%s to %s: got %d, want %d", test.kind, test.remote, got, test.want)
		}
	}
}
