// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestAssessment checks the impact, reason and first cause of the findings, and that the text fits a terminal.
func TestAssessment(t *testing.T) {
	untagged := func(a *evidence.Node) {
		a.Elsewhere = map[int]evidence.Servers{0: {Servers: []evidence.Server{offer("10.9.0.1", "10.9.0.7/24")}}}
	}
	unused := func(n *Network, _ []Node) { n.Controller.SegmentUnused = true }
	holderIsServed := func(a *evidence.Node) { a.LeaseHolder = &evidence.Reply{From: []netip.Addr{gateway}} }
	passes := func(size int) func(*evidence.Node) {
		return func(a *evidence.Node) {
			a.Reachability = &evidence.Reachability{Verdict: "reachable", Reason: podevent.LargePacketsLost, Peer: gateway, Passes: size, Causes: []finding.Candidate{finding.GatewayMTU, finding.SwitchMTU}}
		}
	}
	cutOff := func(a *evidence.Node) {
		a.Servers.Servers = nil
		a.Reachability = &evidence.Reachability{Verdict: "unreachable", Harmful: true, Reason: podevent.SiteUnreachable, Peer: gateway, Silent: true, Causes: []finding.Candidate{finding.SwitchPort, finding.GatewayDown}}
	}
	for name, test := range map[string]struct {
		config  string
		changes []change
		want    string
	}{
		"healthy":               {localnetConfig, nil, ""},
		"native VLAN":           {localnetConfig, []change{everywhere(noServer), on(1, untagged), unused}, "at-risk DHCPServerSilent wrong-vlan"},
		"stopped server":        {localnetConfig, []change{everywhere(noServer), everywhere(untagged), on(2, hasLeases)}, "at-risk DHCPServerSilent server-down"},
		"known clients only":    {localnetConfig, []change{everywhere(noServer), everywhere(untagged), on(2, holderIsServed)}, "advice NoDHCPOffer"},
		"one node is cut off":   {localnetConfig, []change{on(2, cutOff)}, "outage SiteUnreachable switch-port"},
		"all nodes are cut off": {localnetConfig, []change{everywhere(cutOff), everywhere(hasLeases)}, "outage SiteUnreachable gateway-down"},
		"uplink is down":        {localnetConfig, []change{on(3, noServer), on(3, uplinks(evidence.Device{Name: "eth1", MTU: 1500, Down: true}))}, "outage SiteUnreachable uplink-down"},
		"room for a VLAN tag":   {localnetConfig, []change{everywhere(passes(1400)), on(1, passes(1404))}, "advice LargePacketsLost gateway-mtu"},
		"another type":          {localnetConfig, []change{func(n *Network, _ []Node) { n.Controller.PluginType = "ovn-dhcp" }}, "outage WrongPluginType"},
		"standby lacks a VLAN":  {layer2Config, []change{on(2, noNeighbor)}, "at-risk SiteUnreachable switch-port"},
		"broken tunnel":         {layer2Config, []change{on(3, noServer)}, "outage DHCPServerSilent tunnel"},
	} {
		network := newNetwork(t, test.config)
		nodes := healthyNodes(network, 3)
		for _, c := range test.changes {
			c(network, nodes)
		}
		report := Diagnose(network, nodes)
		var found []string
		for _, f := range report.Assessment {
			text := fmt.Sprint(f.Impact, " ", f.Reason)
			if len(f.Causes) > 0 {
				text += " " + f.Causes[0].Name
			}
			found = append(found, text)
		}
		const width = 100
		text := report.Text(false, width)
		if got := strings.Join(slices.Compact(found), ", "); got != test.want {
			t.Errorf("%s: got %q, want %q:\n%s", name, got, test.want, text)
		}
		for line := range strings.SplitSeq(text, "\n") {
			if len(line) > width && !strings.HasPrefix(line, "# kubectl") {
				t.Errorf("%s: a line is too long: %s", name, line)
			}
		}
	}
}

// TestNodeWithoutHostToAsk has a relayed DHCP server that names no gateway, so that no node can test unicast.
func TestNodeWithoutHostToAsk(t *testing.T) {
	unmeasured := func(a *evidence.Node) { a.Reachability = siterules.ReachabilityOf(siterules.Observation{}, false) }
	network := newNetwork(t, localnetConfig)
	nodes := healthyNodes(network, 3)
	everywhere(unmeasured)(network, nodes)
	report := Diagnose(network, nodes)
	text := report.Text(false, 100)
	if report.Err() != nil || len(report.Assessment) > 0 || !strings.HasSuffix(text, " unknown\n") || !strings.Contains(text, "--gateway") {
		t.Errorf("got the error %v, and:\n%s", report.Err(), text)
	}
	everywhere(noServer)(network, nodes)
	if text := Diagnose(network, nodes).Text(false, 100); strings.Contains(text, "unknown: unicast") {
		t.Errorf("the silent server already explains why no host is known:\n%s", text)
	}
}
