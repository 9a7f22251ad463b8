// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Keys of external_ids on a row of Gateway_Chassis.
const (
	// gatewayNodeKey holds the name of the node that the row was written for.
	gatewayNodeKey = "ovn-dhcp-ipam/node"
	// unmappedKey lists the network's gateway nodes that were skipped because they lack a bridge mapping, separated by
	// commas.
	unmappedKey = "ovn-dhcp-ipam/unmapped-nodes"
)

// Gateways finds the OVN chassis of the gateway nodes of layer2 networks. The lookup is needed because
// Gateway_Chassis, unlike the port option requested-chassis, doesn't accept a host name.
type Gateways struct {
	objects     *input.Objects
	derivations *derivation.Graph
	nodeAddrs   *input.NodeAddresses
	// byHost maps a host name to the names of its chassis in the southbound database.
	byHost *derivation.Map[string, []string]
	// registered is true for the name of each chassis in the southbound database.
	registered *derivation.Map[string, bool]
	// bridgeMappings maps a chassis to the physical networks for which it has a bridge mapping.
	bridgeMappings *derivation.Map[string, *[]string]
	// awaitingSouthbound has the single key "", which is true until the southbound database has answered for the first
	// time.
	awaitingSouthbound *derivation.Map[string, bool]
	// written maps a network to the gateway chassis in its northbound rows. They are used until the southbound database
	// has answered, so that a restart of the controller doesn't move any uplink.
	written *derivation.Map[string, writtenGateways]
	// noSouthbound says that the controller has no southbound database, and so knows no chassis.
	noSouthbound bool
}

// writtenGateways is what the northbound database says about the gateway nodes of a network.
type writtenGateways struct {
	chassis  map[string][]string // by node
	unmapped []string
	// uplinkMAC is the router's MAC address on the physical network.
	uplinkMAC string
}

// NewGateways returns Gateways that know no chassis yet. With noSouthbound, they wait for none.
func NewGateways(in input.Facts, noSouthbound bool) *Gateways {
	d := in.Derivations
	g := &Gateways{
		noSouthbound:       noSouthbound,
		objects:            in.Objects,
		nodeAddrs:          in.NodeAddrs,
		derivations:        d,
		byHost:             facts.NewMap[string, []string](d, slices.Equal),
		registered:         facts.NewMap[string, bool](d, derivation.Equal),
		bridgeMappings:     facts.NewMap[string, *[]string](d, derivation.DeepEqual),
		awaitingSouthbound: facts.NewMap[string, bool](d, derivation.Equal),
		written:            facts.NewMap[string, writtenGateways](d, derivation.DeepEqual),
	}
	g.awaitingSouthbound.Set("", !noSouthbound, !noSouthbound)
	return g
}

// SetChassis stores the sorted names of all chassis, by their host names.
func (g *Gateways) SetChassis(byHost map[string][]string) {
	registered := map[string]bool{}
	for _, names := range byHost {
		for _, name := range names {
			registered[name] = true
		}
	}
	g.byHost.SetAll(byHost)
	g.registered.SetAll(registered)
	g.awaitingSouthbound.Set("", false, false)
}

// SetPhysicalNetworks stores the physical networks that each chassis has a bridge mapping for.
func (g *Gateways) SetPhysicalNetworks(byChassis map[string][]string) {
	mapped := map[string]*[]string{}
	for chassis, networks := range byChassis {
		mapped[chassis] = &networks
	}
	g.bridgeMappings.SetAll(mapped)
}

// Remember stores what a network's northbound rows say about its router's uplink.
func (g *Gateways) Remember(network string, rows nbdb.Rows) {
	uplinks := []string{topology.Layer2(network).RouterToUplink(), topology.OverlayOf(podnet.TopologyLayer3, network).RouterToUplink()}
	written := writtenGateways{chassis: map[string][]string{}}
	for _, port := range rows.RouterPorts {
		if slices.Contains(uplinks, port.Name) {
			written.uplinkMAC = port.MAC
		}
	}
	for _, row := range rows.GatewayChassis {
		node := row.ExternalIDs[gatewayNodeKey]
		written.chassis[node] = append(written.chassis[node], row.Chassis)
		slices.Sort(written.chassis[node])
		if nodes := row.ExternalIDs[unmappedKey]; nodes != "" {
			written.unmapped = strings.Split(nodes, ",")
		}
	}
	g.written.Set(network, written, len(rows.GatewayChassis) > 0 || written.uplinkMAC != "")
}

// gatewayHealth ranks how likely it is that a gateway node can carry traffic. The lowest value is the best.
type gatewayHealth int

const (
	gatewayHealthy gatewayHealth = iota
	// gatewayRestarting means that the node is cordoned, or has just become Ready. It counts only with zones, where a failover is slow.
	gatewayRestarting
	// gatewayNotReady means that the node is not Ready. It may still forward traffic, if only its kubelet has failed.
	gatewayNotReady
	// gatewayDeleted means that the Node object is gone. A deleted node often leaves its chassis behind.
	gatewayDeleted
	gatewayUnmapped
)

// gatewayNode is one of the nodes that can carry a layer2 network's traffic to the physical network.
type gatewayNode struct {
	node    string
	chassis []string
	health  gatewayHealth
	// unregistered means that none of the node's chassis is in the southbound database, so OVN ignores them for now.
	unregistered bool
}

// chassisOf returns the chassis that may belong to a node. A host that was reinstalled can have two, and OVN uses the
// one that works. The node's annotation may still name a chassis that no longer exists.
func (g *Gateways) chassisOf(network, node string) []string {
	named := g.objects.ChassisOfNode(node)
	annotated := named != node
	if annotated && g.registered.Get(named) {
		return []string{named}
	}
	if names := g.byHost.Get(node); len(names) > 0 {
		return names
	}
	if !annotated && g.awaitingSouthbound.Get("") && len(g.written.Get(network).chassis[node]) > 0 {
		return g.written.Get(network).chassis[node]
	}
	return []string{named}
}

// assessNode returns the chassis and the health of one of a network's gateway nodes.
func (g *Gateways) assessNode(conf *podnet.NetConf, node string) gatewayNode {
	out := gatewayNode{node: node, chassis: g.chassisOf(conf.Name, node), health: gatewayHealthy}
	awaited := g.awaitingSouthbound.Get("")
	out.unregistered = !awaited && !slices.ContainsFunc(out.chassis, g.registered.Get)
	if g.objects.HasZones() {
		out.health = g.healthInAnyZone(conf, node)
		return out
	}
	mapped := slices.DeleteFunc(slices.Clone(out.chassis), func(chassis string) bool {
		networks := g.bridgeMappings.Get(chassis)
		return networks != nil && !slices.Contains(*networks, conf.PhysicalNetworkName)
	})
	if len(mapped) == 0 || awaited && slices.Contains(g.written.Get(conf.Name).unmapped, node) {
		out.health = gatewayUnmapped
		return out
	}
	out.chassis = mapped
	switch n := g.objects.Nodes.Get(node); {
	case n != nil && n.Dead:
		out.health = gatewayNotReady
	case awaited && len(g.written.Get(conf.Name).chassis[node]) > 0: // the name may be that of a chassis without a Node object
	case g.objects.IsNodeDeleted(node):
		out.health = gatewayDeleted
	}
	return out
}

// healthiestGateways returns the gateways that get Gateway_Chassis rows, in their original order. OVN notices a failure
// sooner than Kubernetes does, but unhealthy nodes are still left out: with several gateway chassis, a chassis releases
// the port when none of its peers answers, whereas a single chassis keeps it. A node without a chassis may register one
// at any moment, so it gets a row, but it never displaces a node that may be working now.
func healthiestGateways(all []gatewayNode) []gatewayNode {
	working := slices.DeleteFunc(slices.Clone(all), func(g gatewayNode) bool { return g.unregistered || g.health == gatewayUnmapped })
	if len(working) == 0 {
		working = all
	}
	best := slices.MinFunc(working, func(a, b gatewayNode) int { return int(a.health - b.health) }).health
	return slices.DeleteFunc(slices.Clone(all), func(g gatewayNode) bool { return g.health > best })
}

// chassisRows returns the Gateway_Chassis rows of a router's port, with priorities in the order of ipam.relay.nodes, and
// the problems of these nodes.
func (g *Gateways) chassisRows(conf *podnet.NetConf, port string) (rows []nbdb.GatewayChassis, problems []problem.Problem) {
	const highest = 100
	var all []gatewayNode
	for i, node := range conf.DHCP.Relay.Nodes {
		all = append(all, g.assessNode(conf, node))
		problems = append(problems, g.nodeProblems(conf, i, all[i])...)
	}
	chosen := healthiestGateways(all)
	if g.objects.HasZones() { // the router's tunnel key differs between zones, so OVN must not send to a remote chassis
		chosen = []gatewayNode{g.activeGateway(conf)}
	}
	var skipped []string
	for _, gw := range all {
		if gw.health == gatewayUnmapped && !slices.ContainsFunc(chosen, func(other gatewayNode) bool { return other.node == gw.node }) {
			skipped = append(skipped, gw.node)
		}
	}
	for _, gw := range chosen {
		for _, chassis := range gw.chassis {
			if slices.ContainsFunc(rows, func(row nbdb.GatewayChassis) bool { return row.Chassis == chassis }) {
				continue
			}
			ids := map[string]string{gatewayNodeKey: gw.node}
			if len(skipped) > 0 {
				ids[unmappedKey] = strings.Join(skipped, ",")
			}
			rows = append(rows, nbdb.GatewayChassis{
				Name:        port + "_" + chassis,
				RouterPort:  port,
				Chassis:     chassis,
				Priority:    max(highest-len(rows), 0),
				ExternalIDs: ids,
			})
		}
	}
	return rows, problems
}

// outageReason says why none of a network's gateway nodes can carry traffic. It returns "" if at least one is healthy.
// A node that has failed leaves its chassis behind, so the state of its Node object counts too.
func (g *Gateways) outageReason(conf *podnet.NetConf) string {
	if g.noSouthbound {
		return ""
	}
	var causes []string
	for _, node := range conf.DHCP.Relay.Nodes {
		switch gw := g.assessNode(conf, node); {
		case gw.health == gatewayUnmapped:
			causes = append(causes, fmt.Sprintf("%q has no bridge mapping for physical network %q", node, conf.PhysicalNetworkName))
		case gw.unregistered:
			causes = append(causes, fmt.Sprintf("OVN has no chassis for %q", node))
		case g.lacksID(node):
			causes = append(causes, missingID(node))
		case gw.health == gatewayDeleted:
			causes = append(causes, fmt.Sprintf("there is no node %q", node))
		case gw.health == gatewayNotReady:
			causes = append(causes, fmt.Sprintf("node %q is not ready", node))
		default:
			return ""
		}
	}
	return "no node in ipam.relay.nodes can carry the network's traffic to the physical network: " + strings.Join(causes, "; ")
}

// nodeProblems returns the problems of the i-th node in ipam.relay.nodes that last until an administrator fixes them.
func (g *Gateways) nodeProblems(conf *podnet.NetConf, i int, gw gatewayNode) []problem.Problem {
	report := func(reason, cause string) []problem.Problem {
		message := fmt.Sprintf("ipam.relay.nodes[%d]: %s, so it can't carry the network's traffic to the physical network", i, cause)
		return []problem.Problem{problem.New(object.NAD(conf.NADName), reason, message)}
	}
	switch {
	case g.objects.NADs.Get(conf.NADName) == nil:
		return nil // the NAD is deleted, so there is no object to report on
	case g.objects.IsNodeDeleted(gw.node), g.objects.IsNodeMissing(gw.node) && len(g.byHost.Get(gw.node)) == 0:
		return report(podevent.UnknownGatewayNode, fmt.Sprintf("there is no node %q", gw.node))
	case g.lacksID(gw.node):
		return report(podevent.UnknownGatewayNode, missingID(gw.node))
	case gw.health == gatewayUnmapped:
		return report(podevent.UnmappedGatewayNode, fmt.Sprintf("node %q has no bridge for physical network %q in ovn-bridge-mappings", gw.node, conf.PhysicalNetworkName))
	}
	return nil
}

// Unmapped returns the gateway nodes that were left out of a network's rows because they lack a bridge mapping.
func (g *Gateways) Unmapped(network string) []string {
	return g.written.Get(network).unmapped
}

// With a zone on each node, OVN can't move a router. Each controller chooses the active gateway node instead, and only the zone of
// that node has the router. All must make the same choice, so it depends on nothing but the NAD and the Nodes.
//
// A zone that has lost the API keeps its router, since it can't tell whether all others have lost it too. So two zones can have
// the router for a long time. Both forward, the newer one from another MAC address: a shared one would move between
// two switch ports with every packet, until the site's switches freeze it.

// startUpTime is how long OVN and our controller may need on a node that has become Ready.
const startUpTime = 2 * time.Minute

func (g *Gateways) healthInAnyZone(conf *podnet.NetConf, node string) gatewayHealth {
	switch n := g.objects.Nodes.Get(node); {
	case n == nil || n.ID == 0:
		return gatewayDeleted
	case g.nodeAddrs.LacksPhysicalNetwork(node, conf.PhysicalNetworkName):
		return gatewayUnmapped
	case n.Dead:
		return gatewayNotReady
	case n.Cordoned, g.isStartingUp(n):
		return gatewayRestarting
	}
	return gatewayHealthy
}

func (g *Gateways) isStartingUp(n *input.Node) bool {
	return !g.derivations.Passed(n.ReadySince.Add(startUpTime))
}

// hasReturningNode reports whether a gateway node on standby has just become Ready. If it had lost the API, its zone now removes a
// router to which the site and the other zones may still be sending.
func (g *Gateways) hasReturningNode(conf *podnet.NetConf) bool {
	if !g.objects.HasZones() {
		return false
	}
	active := g.activeGateway(conf).node
	return slices.ContainsFunc(conf.DHCP.Relay.Nodes, func(node string) bool {
		n := g.objects.Nodes.Get(node)
		return node != active && n != nil && g.isStartingUp(n)
	})
}

// UplinkMAC returns the MAC address on the physical network for a router in this controller's database. Sites may have static entries
// for the shared one, so a router gets that unless another zone may be using it. It keeps its address until it moves, because
// OVN 25.03 doesn't announce a change.
func (g *Gateways) UplinkMAC(conf *podnet.NetConf) string {
	router, _ := topology.RouterOf(conf, "")
	shared := router.UplinkMAC().String()
	if !g.objects.HasZones() {
		return shared
	}
	own := router.UplinkMACOn(g.objects.OwnNode()).String()
	switch written := g.written.Get(conf.Name).uplinkMAC; {
	case written == shared, written == own:
		return written
	case g.replacesUnreadyNode(conf):
		return own
	}
	return shared
}

// replacesUnreadyNode reports whether a gateway node that is not Ready may believe that it is preferred to this zone's node.
func (g *Gateways) replacesUnreadyNode(conf *podnet.NetConf) bool {
	own := g.objects.OwnNode()
	for _, node := range conf.DHCP.Relay.Nodes {
		switch health := g.healthInAnyZone(conf, node); {
		case node == own && health == gatewayHealthy:
			return false
		case node != own && health == gatewayNotReady:
			return true
		}
	}
	return false
}

// activeGateway returns the first of the healthiest gateway nodes.
func (g *Gateways) activeGateway(conf *podnet.NetConf) gatewayNode {
	best := slices.MinFunc(conf.DHCP.Relay.Nodes, func(a, b string) int {
		return cmp.Compare(g.healthInAnyZone(conf, a), g.healthInAnyZone(conf, b))
	})
	return g.assessNode(conf, best)
}

// lacksID reports whether a node exists, but can't have a port on a transit switch.
func (g *Gateways) lacksID(node string) bool {
	return g.objects.HasZones() && g.objects.Nodes.Get(node) != nil && g.objects.IDOfNode(node) == 0
}

func missingID(node string) string {
	return fmt.Sprintf("node %q has no annotation %s with a number from 1 to %d", node, input.NodeIDAnnotation, input.MaxNodeID)
}

// GatewayStatus describes a gateway node for the trace command.
type GatewayStatus struct {
	Node                 string
	IsActive, IsUnmapped bool
}

// StatusInZones describes the gateway nodes that this zone has a chassis for.
func (g *Gateways) StatusInZones(conf *podnet.NetConf) (all []GatewayStatus) {
	active := g.activeGateway(conf).node
	for _, node := range conf.DHCP.Relay.Nodes {
		if gw := g.assessNode(conf, node); !gw.unregistered && gw.health != gatewayDeleted {
			all = append(all, GatewayStatus{Node: node, IsActive: node == active, IsUnmapped: gw.health == gatewayUnmapped})
		}
	}
	return all
}
