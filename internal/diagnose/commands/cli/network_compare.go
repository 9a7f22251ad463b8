// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
)

// compareServers asks the few nodes whose answers tell why no DHCP server answers a pod's node. A node that doesn't answer is left
// out, and more causes remain.
func compareServers(ctx context.Context, d daemons, e evidence.Evidence) []*evidence.Node {
	questions := assess.ServerQuestions(e)
	if len(questions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d.pluginType = e.PluginType
	answers := make([]*evidence.Node, len(questions))
	var all sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(questions)) {
		all.Go(func() { answers[i] = d.askNamedNode(ctx, name, e, questions[name]) })
	}
	all.Wait()
	return slices.DeleteFunc(answers, func(n *evidence.Node) bool { return n == nil })
}

// askNamedNode returns the answer of one node's daemon, or nil. It doesn't list the cluster's nodes.
func (d daemons) askNamedNode(ctx context.Context, name string, e evidence.Evidence, q evidence.Question) *evidence.Node {
	if !d.usesSockets() {
		answer, _ := answered[evidence.Node](d.node(ctx, name, q))
		return answer
	}
	nodes, _ := d.nodesFor(ctx, &netcheck.Network{Evidence: e}, nodeFlags{timeout: askTimeout})
	i := slices.IndexFunc(nodes, func(n netcheck.Node) bool { return n.Name == name })
	if i < 0 {
		return nil
	}
	answer, _ := d.askNode(ctx, nodes[i], q)
	return answer
}
