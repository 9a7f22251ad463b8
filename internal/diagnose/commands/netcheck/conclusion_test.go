// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestConclusion(t *testing.T) {
	noDaemon := func(_ *Network, nodes []Node) { nodes[1] = Node{Name: "node2"} }
	workloadsOn := func(node string) change {
		return func(n *Network, _ []Node) { n.Controller.Network.WorkloadNodes = []string{node} }
	}
	noAnswer := func(n *Network, _ []Node) { n.Controller = nil }
	noControllerPod := func(n *Network, _ []Node) { n.Daemons.IsDeployed = true }
	rejected := func(n *Network, _ []Node) {
		n.Controller.NADProblems = map[string]string{podevent.InvalidNetworkConfig: "x"}
	}
	holder := func(r evidence.Reply) change { return on(1, func(a *evidence.Node) { a.LeaseHolder = &r }) }
	cutOff := on(1, func(a *evidence.Node) {
		a.Reachability = &evidence.Reachability{Verdict: "unreachable", Harmful: true, Reason: podevent.SiteUnreachable}
	})
	podWaits := on(1, func(a *evidence.Node) { a.Network.Unleased = 1 })
	noOffer := func(a *evidence.Node) { a.Servers.Servers = []evidence.Server{{Address: gateway}} }
	wrongLease := on(1, func(a *evidence.Node) {
		a.Network.WrongLease = &entryproblem.Problem{Reason: podevent.DHCPServersDiffer, IsOwn: true, Message: "the lease is from DHCP server 192.168.0.1"}
	})
	moved := on(3, func(a *evidence.Node) { a.MovedFrom = &uplink.Settings{PhysicalNetwork: "physnet"} })
	for name, test := range map[string]struct {
		changes []change
		text    string
		fails   bool
	}{
		"workloads without a daemon":  {[]change{noDaemon, workloadsOn("node2")}, "OUTAGE: NodeDaemonNotReady (node node2)", true},
		"node that needs no daemon":   {[]change{noDaemon, workloadsOn("node1")}, "2 ok, 1 skipped", false},
		"no controller runs":          {[]change{noAnswer, noControllerPod}, "OUTAGE: ControllerNotReady", true},
		"embedded controller":         {[]change{noAnswer}, "unknown: controller\n3 nodes: 3 ok", false},
		"rejected NAD":                {[]change{rejected}, "OUTAGE: InvalidNetworkConfig", true},
		"known client is ignored":     {[]change{everywhere(noServer), holder(evidence.Reply{SilentServer: gateway})}, "AT RISK: DHCPServerSilent", true},
		"stopped server, a pod waits": {[]change{everywhere(noServer), podWaits}, "OUTAGE: DHCPServerSilent", true},
		"full pool":                   {[]change{everywhere(noOffer)}, "advice: NoDHCPOffer", false},
		"full pool, a pod waits":      {[]change{everywhere(noOffer), podWaits}, "OUTAGE: NoDHCPOffer", true},
		"no known client has asked":   {[]change{everywhere(noServer), holder(evidence.Reply{})}, "AT RISK: DHCPServerSilent", true},
		"known client is cut off":     {[]change{everywhere(noServer), holder(evidence.Reply{SilentServer: gateway}), cutOff}, "AT RISK: DHCPServerSilent", true},
		"lease from a second server":  {[]change{wrongLease}, "a workload on the node has that lease", true},
		"edited VLAN":                 {[]change{everywhere(noServer), moved}, "from physical network physnet, untagged", true},
		"no carrier":                  {[]change{on(3, noServer), on(3, uplinks(evidence.Device{Name: "eth1", MTU: 1500, Down: true}))}, "FAILED: uplink on node3", true},
	} {
		network := newNetwork(t, localnetConfig)
		nodes := healthyNodes(network, 3)
		for _, c := range test.changes {
			c(network, nodes)
		}
		report := Diagnose(network, nodes)
		if _, below, _ := strings.Cut(report.Text(false, 200), "\nNODE "); strings.Contains(below, "observed:") {
			t.Errorf("%s: a finding comes after the table:\n%s", name, below)
		}
		if text := report.Text(false, 400); strings.Contains(text, "doesn't even answer a pod") && strings.Contains(text, "pool is full") {
			t.Errorf("%s: a server that ignores its own client has no mere lack of addresses:\n%s", name, text)
		}
		if text := report.Text(false, 200); !strings.Contains(text, test.text) || (report.Err() != nil) != test.fails {
			t.Errorf("%s: want %q and failure %v, got error %v:\n%s", name, test.text, test.fails, report.Err(), text)
		}
	}
}

// TestStoppedServerIsOneFindingOnLayer3 has remedies that differ only in each node's relay address. A missing scope needs a repair
// for each node, though.
func TestStoppedServerIsOneFindingOnLayer3(t *testing.T) {
	const subnets = `"node1": "10.1.1.0/24", "node2": "10.1.2.0/24", "node3": "10.1.3.0/24"`
	for want, changes := range map[int][]change{
		1: {everywhere(noServer), everywhere(hasLeases)},
		2: {on(2, noServer), on(3, noServer)},
	} {
		network := newNetwork(t, strings.Replace(layer3Config, `"nod3": "10.1.0.0/24"`, subnets, 1))
		nodes := healthyNodes(network, 3)
		nodes[0].Answer.Servers.Servers = []evidence.Server{offer("10.9.0.2", "10.1.1.77/24")}
		for _, c := range changes {
			c(network, nodes)
		}
		if text := Diagnose(network, nodes).Text(false, 200); strings.Count(text, ": DHCPServerSilent") != want {
			t.Errorf("want %d findings about a silent server:\n%s", want, text)
		}
	}
}
