// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
	router, _ := topology.RouterOf(conf)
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
