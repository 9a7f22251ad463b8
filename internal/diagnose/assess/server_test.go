// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func causeNamesOf(f finding.Finding) string {
	var names []string
	for _, c := range f.Causes {
		names = append(names, c.Name)
	}
	return strings.Join(names, " ")
}

func tracedAt(e *evidence.Evidence, place string) Result {
	all := Trace(now, *e, nil)
	return all[slices.IndexFunc(all, func(r Result) bool { return r.Place == place })]
}

func TestCausesAtTheServer(t *testing.T) {
	type changes = []func(*evidence.Evidence)
	gateway := netip.MustParseAddr("10.1.192.1")
	offer := server("10.1.192.1", "10.1.192.9/24")
	silent := func(e *evidence.Evidence) { e.Node.Servers.Servers = nil }
	starts := func(e *evidence.Evidence) { failing(e, evidence.StepAcquireLease, "no lease") }
	hasLost := func(e *evidence.Evidence) { e.Subject.Annotations[podnet.Annotation] = lost }
	wasServed := func(e *evidence.Evidence) { e.Node.Add.DHCP = &evidence.Exchange{Former: offer.Offer.Addr()} }
	siteAnswers := func(e *evidence.Evidence) {
		e.Node.Reachability = &evidence.Reachability{Verdict: "reachable", Peer: gateway, Passes: 1500}
	}
	holderIsServed := func(e *evidence.Evidence) { e.Node.LeaseHolder = &evidence.Reply{From: []netip.Addr{gateway}} }
	leaseOnNode2 := func(e *evidence.Evidence) {
		e.Controller.OtherWorkloads = []evidence.OtherWorkload{{Node: "node2", HasGotLease: true, Neighbor: gateway, ReachesSite: true}}
	}
	staticOnNode2 := func(e *evidence.Evidence) {
		e.Controller.OtherWorkloads = []evidence.OtherWorkload{{Node: "node2", HasGotLease: false, Neighbor: gateway, ReachesSite: true}}
	}
	isFirst := func(e *evidence.Evidence) { e.Controller.SegmentUnused = true }
	answering := func(all ...evidence.Server) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) { e.Node.Servers.Servers = all }
	}
	untagged := func(s evidence.Server) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) {
			e.Node.Elsewhere = map[int]evidence.Servers{0: {Servers: []evidence.Server{s}}}
		}
	}
	management := untagged(server("10.9.0.1", "10.9.0.7/24"))
	sees := func(node string, neighbors []netip.Addr, servers ...evidence.Server) func(*evidence.Evidence) {
		n := &evidence.Node{Name: node, Bridge: "br-ex", Servers: evidence.Servers{Servers: servers}, Network: &evidence.NodeNetwork{Neighbors: neighbors}}
		return func(e *evidence.Evidence) { e.Compared = append(e.Compared, n) }
	}
	itsGateway := []netip.Addr{gateway}
	for name, test := range map[string]struct {
		changes changes
		verdict Verdict
		causes  string
	}{
		"failover pair":             {changes{answering(offer, server("10.1.192.2", "10.1.192.7/24"))}, OK, ""},
		"two subnets":               {changes{answering(offer, server("10.7.0.1", "10.7.0.7/24"))}, Warning, ""},
		"known client":              {changes{silent, holderIsServed}, OK, ""},
		"known client, other step":  {changes{silent, func(e *evidence.Evidence) { failing(e, evidence.StepCheckMAC, "in use") }}, Warning, ""},
		"known client, refused":     {changes{silent, starts, func(e *evidence.Evidence) { e.Node.Add.DHCP = &evidence.Exchange{Refusals: 1} }}, OK, ""},
		"unknown client":            {changes{silent, starts, holderIsServed}, Failed, "no-address mac-filter dhcp-filter"},
		"full pool":                 {changes{starts, answering(server("10.1.192.1", ""))}, Failed, "no-address"},
		"nothing is known":          {changes{silent, starts}, Failed, "wrong-vlan server-down no-address"},
		"mistyped VLAN":             {changes{silent, starts, management, isFirst}, Failed, "wrong-vlan server-down no-address"},
		"VLAN may be in use":        {changes{silent, starts, management}, Failed, "wrong-vlan server-down no-address"},
		"static neighbors":          {changes{silent, starts, management, staticOnNode2}, Failed, "server-down switch-port no-address"},
		"stopped, static neighbors": {changes{silent, starts, management, staticOnNode2, sees("node1", itsGateway), sees("node2", itsGateway)}, Failed, "server-down no-address"},
		"mistyped in an edit":       {changes{silent, starts, wasServed, untagged(offer)}, Failed, "wrong-vlan"},
		"stopped, lease has ended":  {changes{silent, hasLost, siteAnswers}, Failed, "server-down dhcp-filter"},
		"stopped, VM restarts":      {changes{silent, starts, wasServed, management}, Failed, "server-down wrong-vlan no-address"},
		"stopped, empty node":       {changes{silent, starts, management, leaseOnNode2}, Failed, "server-down no-address switch-port"},
		"stopped, nodes compared":   {changes{silent, starts, management, leaseOnNode2, sees("node1", itsGateway), sees("node2", itsGateway)}, Failed, "server-down no-address"},
		"stopped, routed racks":     {changes{silent, starts, leaseOnNode2, sees("node1", nil), sees("node2", itsGateway)}, Failed, "server-down switch-port mac-filter"},
		"port lacks the VLAN":       {changes{silent, starts, management, leaseOnNode2, sees("node1", nil), sees("node2", nil, offer)}, Failed, "switch-port mac-filter"},
		"port lacks it, one node":   {changes{silent, starts, leaseOnNode2, sees("node1", nil)}, Failed, "switch-port mac-filter"},
		"native on this port only":  {changes{silent, starts, untagged(offer), leaseOnNode2, sees("node2", nil, offer)}, Failed, "switch-port"},
		"DHCP is filtered":          {changes{silent, hasLost, siteAnswers, sees("node2", nil, offer)}, Failed, "dhcp-filter mac-filter"},
	} {
		e := healthy()
		for _, change := range test.changes {
			change(e)
		}
		r := tracedAt(e, finding.PlaceServer)
		// Running workloads would follow an edit of the VLAN.
		if hasPatch := slices.ContainsFunc(r.Remedies, func(r finding.Remedy) bool { return len(r.Changes) > 0 }); hasPatch != e.Controller.SegmentUnused {
			t.Errorf("%s: proposes a patch: %t", name, hasPatch)
		}
		if r.Verdict != test.verdict || causeNamesOf(r.Finding) != test.causes || r.Verdict == Warning && r.Impact != finding.Advice {
			t.Errorf("%s: got %s (%s) with causes %q, want %s with %q: %s", name, r.Verdict, r.Impact, causeNamesOf(r.Finding), test.verdict, test.causes, r.Message())
		}
	}
}

func TestNetworkOfAnotherType(t *testing.T) {
	e := healthy()
	failing(e, "", "")
	e.Controller.PluginType = "ovn-dhcp"
	e.Node = nil
	if r := tracedAt(e, "network"); r.Verdict != Failed || !strings.Contains(r.Advice(), `change the NAD's type to "ovn-dhcp"`) {
		t.Errorf("network: %+v", r.Row())
	}
	if r := tracedAt(e, finding.PlaceDaemon); r.Verdict == Failed {
		t.Errorf("a daemon that runs is blamed: %+v", r.Row())
	}
}

func TestNetworkOfTheSecondType(t *testing.T) {
	e := healthy()
	e.Controller.PluginType = e.PluginType
	e.NADConfig = strings.Replace(lan, e.PluginType, "ovn-dhcp", 1)
	e.PluginType = "ovn-dhcp"
	e.Node = nil
	if r := tracedAt(e, "network"); r.Verdict == Failed {
		t.Errorf("network: %+v", r.Row())
	}
	if r := tracedAt(e, finding.PlaceDaemon); r.Verdict != Failed || strings.Contains(r.Advice(), "type") {
		t.Errorf("a stopped daemon: %+v", r.Row())
	}
}
