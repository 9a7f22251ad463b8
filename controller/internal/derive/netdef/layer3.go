// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// layer3Layout holds what is specific to the layer3 topology. Each zone has a router, which relays DHCP for the subnet of its
// node. The transit switch joins the routers, so no broadcast leaves a node.
//
//	pods ── switch ── router ── transit switch ══ tunnel ══ transit switch ── router of the active gateway node ── site
//
// The rows follow from the nodes' subnets and the Nodes alone, so a pod's start changes none of them in any zone.
type layer3Layout struct {
	zonedLayer2Layout
	// node is the one whose subnet the layout's router has.
	node string
	// subnets are those of all nodes.
	subnets map[string]netip.Prefix
}

func (nets *Networks) layer3Layout(conf *podnet.NetConf, node string) layer3Layout {
	subnets := nets.NodeSubnets.Get(conf.Name).Subnets
	router, _ := topology.RouterOf(conf, "")
	router.Gateway = topology.GatewayIn(subnets[node])
	shared := layer2Layout{nets: nets, conf: conf, names: topology.OverlayOf(conf.Topology, conf.Name), router: router}
	return layer3Layout{zonedLayer2Layout{shared}, node, subnets}
}

func (l layer3Layout) whyUnsupported() string {
	if !l.nets.objects.HasZones() {
		return "needs OVN databases on each node, but this cluster has central ones: use topology layer2"
	}
	return l.zonedLayer2Layout.whyUnsupported()
}

func (l layer3Layout) CheckAddress(a netip.Addr) error {
	switch subnet := l.router.Subnet(); {
	case l.nets.objects.UsedWithoutDatabase(): // An Observer doesn't know which NADs are served.
		if !l.router.Routed().Contains(a) {
			return fmt.Errorf("it is outside the network's subnets, %s", l.router.Routed())
		}
		return nil
	case !subnet.IsValid():
		return fmt.Errorf("node %s has no subnet in ipam.relay.nodeSubnets", l.node)
	case !subnet.Contains(a):
		return fmt.Errorf("it is outside the subnet of node %s, %s", l.node, subnet)
	}
	return l.layer2Layout.CheckAddress(a)
}

// HasNodePorts is false for a node without a subnet, whose switch has no way to the DHCP server.
func (l layer3Layout) HasNodePorts() bool { return l.router.Gateway.IsValid() }

// NodesWithEarlyPort returns the zone's node, so that "trace network" can check its scope before it has a pod.
func (l layer3Layout) NodesWithEarlyPort() []string { return []string{l.node} }

func (l layer3Layout) SiteRows(pods nbdb.Switch) derived.Outcome {
	out := l.routerRows(pods)
	rows := &out.Rows
	if l.router.Gateway.IsValid() {
		l.addRelay(rows)
	}
	address := topology.TransitAddress(l.nets.objects.IDOfNode(l.node))
	rows.RouterPorts = append(rows.RouterPorts, nbdb.RouterPort{
		Name:        l.names.RouterToTransit(),
		Router:      l.names.Router(),
		MAC:         topology.MACOf(address.Addr()).String(),
		Networks:    []string{address.String()},
		Options:     map[string]string{"gateway_mtu": strconv.Itoa(l.conf.MTU)}, // the site's larger packets wouldn't fit into the tunnel
		ExternalIDs: l.externalIDs(pods),
	})
	// The site would send a packet for an unused part of the subnets back, again and again.
	rows.StaticRoutes = append(rows.StaticRoutes, l.route("unused", l.router.Routed().String(), "discard"))
	for _, node := range slices.Sorted(maps.Keys(l.subnets)) {
		l.addRouteThrough(rows, node, "node:"+node, l.subnets[node].String())
	}
	active := l.nets.gateways.activeGateway(l.conf).node
	if active == l.node {
		l.addUplink(rows)
		return out
	}
	l.addRouteThrough(rows, active, "default", "0.0.0.0/0")
	return out
}

// addRouteThrough adds a route through the router of another node, if that node has a port on the transit switch.
func (l layer3Layout) addRouteThrough(rows *nbdb.Rows, node, id, prefix string) {
	nodeID := l.nets.objects.IDOfNode(node)
	if node == l.node || nodeID == 0 {
		return
	}
	rows.StaticRoutes = append(rows.StaticRoutes, l.route(id, prefix, topology.TransitAddress(nodeID).Addr().String()))
}

// transitUsers returns the nodes that have a subnet.
func (l layer3Layout) transitUsers() sets.Set[string] {
	return sets.KeySet(l.subnets)
}

func (l layer3Layout) connectOwnPort(port *nbdb.Port) {
	port.Type = "router"
	port.Addresses = []string{"router"}
	port.Options["router-port"] = l.names.RouterToTransit()
}

func (l layer3Layout) remoteAddresses(node string) []string {
	address := topology.TransitAddress(l.nets.objects.IDOfNode(node)).Addr()
	return []string{topology.MACOf(address).String() + " " + address.String()}
}

func (layer3Layout) routerLocation(int) *derived.RouterLocation { return nil }

// disruptiveSubnetChange lets the network's subnets not even grow, since each pod has a route to them.
func (l layer3Layout) disruptiveSubnetChange(known netsettings.Settings) string {
	if old, err := netip.ParsePrefix(known.Subnet); err == nil && old != l.router.Routed() {
		return describeSubnetChange(old, l.router.Routed())
	}
	return ""
}
