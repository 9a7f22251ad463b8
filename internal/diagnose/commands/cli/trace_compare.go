// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"slices"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// nodesToCompare is how many other nodes are asked about a gateway that is silent, or answers only small packets.
const nodesToCompare = 3

// findWorkingNode returns another node on which a host answers what it doesn't answer on the pod's node, or "".
func findWorkingNode(ctx context.Context, d daemons, e evidence.Evidence) string {
	if e.Node == nil || e.Node.Reachability == nil || e.PhysicalNetwork == "" {
		return ""
	}
	site := e.Node.Reachability
	isSmall := site.Reason == podevent.LargePacketsLost && site.Passes > 0
	if !site.Silent && !isSmall || !site.Peer.Is4() {
		return ""
	}
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d.pluginType = e.PluginType
	all, _ := d.nodesFor(limited, &netcheck.Network{Evidence: e}, nodeFlags{timeout: askTimeout}) // without them, more causes remain
	own := slices.IndexFunc(all, func(n netcheck.Node) bool { return n.Name == e.Node.Name })
	nodes := slices.DeleteFunc(slices.Clone(all), func(n netcheck.Node) bool {
		return n.Name == e.Node.Name || n.Daemon == "" || n.Err != nil || n.ControlPlane
	})
	nodes = nodes[:min(len(nodes), nodesToCompare)]

	q := e.Question
	q.Pod = evidence.NoPod
	q.StaticOnly = true // so that the nodes send only an ARP probe
	q.Network = &evidence.NetworkQuestion{Neighbor: site.Peer}
	if isSmall {
		q.Network.MTU = site.Passes + siterules.SizeMargin
	}
	answers := func(node netcheck.Node) bool {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		answer, err := d.askNode(ctx, node, q)
		return err == nil && isAnswered(*q.Network, answer)
	}
	working := filterAtOnce(nodes, answers)
	// The host may have returned since the pod's node has asked it, or only for a moment. So both nodes ask again, in turn.
	if len(working) > 0 && own >= 0 && site.Silent && !site.Isolated && answers(all[own]) {
		return ""
	}
	if working = filterAtOnce(working, answers); len(working) == 0 {
		return ""
	}
	return working[0].Name
}

// filterAtOnce tests all nodes at the same time, and returns those that pass.
func filterAtOnce(nodes []netcheck.Node, passes func(netcheck.Node) bool) []netcheck.Node {
	passed := make([]netcheck.Node, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			if passes(node) {
				passed[i] = node
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(passed, func(n netcheck.Node) bool { return n.Name == "" })
}

// isAnswered reports whether the neighbor of a question has answered a node, at the question's MTU if it has one.
func isAnswered(q evidence.NetworkQuestion, node *evidence.Node) bool {
	if q.MTU == 0 {
		return node.Network != nil && len(node.Network.Neighbors) > 0
	}
	return node.Reachability != nil && node.Reachability.Peer == q.Neighbor && node.Reachability.Passes >= q.MTU
}
