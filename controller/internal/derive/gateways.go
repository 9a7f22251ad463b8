// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// gatewayNodeKey has, on a row of Gateway_Chassis, the node that it stands for.
const gatewayNodeKey = "ovn-dhcp-ipam/node"

// gateways finds the chassis of the gateway nodes of layer2 networks. Unlike requested-chassis, Gateway_Chassis
// doesn't take a host name.
type gateways struct {
	objects *sourceObjects
	// byHost has the names of the southbound database's chassis, by their host names.
	byHost *factMap[string, []string]
	// written has the chassis that the northbound database has, by network and node.
	written *factMap[string, map[string][]string]
}

func newGateways(d *graph, objects *sourceObjects) *gateways {
	same := func(a, b map[string][]string) bool { return maps.EqualFunc(a, b, slices.Equal) }
	return &gateways{
		objects: objects,
		byHost:  facts.NewMap[string, []string](d, slices.Equal),
		written: facts.NewMap[string, map[string][]string](d, same),
	}
}

// SetChassis stores the sorted names of all chassis, by their host names.
func (st *State) SetChassis(byHost map[string][]string) { st.networks.gateways.byHost.SetAll(byHost) }

// hold records the gateway chassis in a network's rows.
func (g *gateways) hold(network string, rows []nbdb.GatewayChassis) {
	byNode := map[string][]string{}
	for _, row := range rows {
		node := row.ExternalIDs[gatewayNodeKey]
		byNode[node] = append(byNode[node], row.Chassis)
		slices.Sort(byNode[node])
	}
	g.written.Set(network, byNode, len(byNode) > 0)
}

// chassisOf returns the chassis that may be a node's. A host that was installed anew can have two, of which OVN uses
// the one that works. While nothing is known, as before the first session with the southbound database, the rows stay.
func (g *gateways) chassisOf(network, node string) []string {
	if annotated := g.objects.chassis(node); annotated != node {
		return []string{annotated}
	}
	if names := g.byHost.Get(node); len(names) > 0 {
		return names
	}
	if names := g.written.Get(network)[node]; len(names) > 0 {
		return names
	}
	return []string{node}
}

// candidates returns the nodes that aren't dead, or else all. OVN notices a failure sooner, but one of several gateway
// chassis gives the port up when it has no peer left that answers. A single one keeps it.
func (g *gateways) candidates(nodes []string) []string {
	living := slices.DeleteFunc(slices.Clone(nodes), func(name string) bool {
		n := g.objects.nodes.Get(name)
		return n != nil && n.dead
	})
	if len(living) == 0 {
		return nodes
	}
	return living
}

// rowsFor returns the gateway chassis of a router's port, with priorities in the order of the configuration's nodes.
func (g *gateways) rowsFor(conf *podnet.NetConf, port string) (rows []nbdb.GatewayChassis) {
	const highest = 100
	for _, node := range g.candidates(conf.DHCP.Relay.Nodes) {
		for _, chassis := range g.chassisOf(conf.Name, node) {
			if slices.ContainsFunc(rows, func(row nbdb.GatewayChassis) bool { return row.Chassis == chassis }) {
				continue
			}
			rows = append(rows, nbdb.GatewayChassis{
				Name:        port + "_" + chassis,
				RouterPort:  port,
				Chassis:     chassis,
				Priority:    max(highest-len(rows), 0),
				ExternalIDs: map[string]string{gatewayNodeKey: node},
			})
		}
	}
	return rows
}

// problems names the gateway nodes that don't exist.
func (g *gateways) problems(conf *podnet.NetConf) (problems []problem.Problem) {
	for i, node := range conf.DHCP.Relay.Nodes {
		if g.objects.lacksNode(node) && len(g.byHost.Get(node)) == 0 {
			message := fmt.Sprintf("ipam.relay.nodes[%d]: there is no node %q, so it can't carry the network's traffic to the site", i, node)
			problems = append(problems, problem.New(object.NAD(conf.NADName), problem.ReasonUnknownGateway, message))
		}
	}
	return problems
}
