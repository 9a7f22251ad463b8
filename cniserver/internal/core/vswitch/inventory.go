// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Inventory reads the daemon's current copy of the Open vSwitch database. Its methods never wait for the server.
type Inventory struct {
	session *ovsdb.Session
	node    string
}

// Inventory waits until the daemon's copy of the Open vSwitch database has all ports that the daemon has added.
func (v *Switch) Inventory(ctx context.Context) (Inventory, error) {
	s, err := v.session(ctx)
	if err != nil {
		return Inventory{}, err
	}
	return Inventory{s, v.node}, s.CatchUp(ctx)
}

// LogicalPorts returns the network and the logical port of each interface that OVN has bound or can bind.
func (in Inventory) LogicalPorts() iter.Seq2[string, string] {
	return func(yield func(network, port string) bool) {
		for _, row := range in.session.Rows(ovs.InterfaceTable) {
			i := row.(*ovs.Interface)
			port := ifaceID(i.ExternalIDs)
			deviceGone := i.Ofport != nil && !hasOpenFlowPort(i)
			if port != "" && !deviceGone && !yield(i.ExternalIDs[idNetwork], port) {
				return
			}
		}
	}
}

// Bridge returns the bridge that is mapped to a physical network, or "" if there is none.
func (in Inventory) Bridge(physicalNetwork string) string {
	bridge, _ := mappedBridge(bridgeMappings(in.session), physicalNetwork)
	return bridge
}

// HasBridge reports whether a bridge exists.
func (in Inventory) HasBridge(name string) bool {
	_, err := findBridge(in.session, name)
	return err == nil
}

// Uplinks returns how many uplinks of overlays each physical bridge has. A gateway node has an uplink even without a pod
// on the overlay.
func (in Inventory) Uplinks() map[string]int {
	suffix := strings.TrimPrefix(topology.Layer2("").LocalnetPort(), podnet.Prefix("")) + "-to-" + integrationBridge
	uplinks := map[string]int{}
	for _, port := range ovsdb.Select(in.session, ovs.PortTable, func(p *ovs.Port) bool { return strings.HasSuffix(p.Name, suffix) }) {
		for _, bridge := range ovsdb.Select(in.session, ovs.BridgeTable, func(b *ovs.Bridge) bool { return slices.Contains(b.Ports, port.UUID) }) {
			uplinks[bridge.Name]++
		}
	}
	return uplinks
}

// GatewayRouters describes the gateway routers that OVN-Kubernetes has on a bridge: one for the cluster's network, and one
// for each primary user-defined network.
type GatewayRouters struct{ Count, VLAN int }

// GatewayRouters returns the gateway routers of each bridge. OVN-Kubernetes names a router's localnet port after the bridge
// and the node (GetPatchPortName in its source), and tags the bridge's own port with the routers' VLAN.
func (in Inventory) GatewayRouters() map[string]GatewayRouters {
	suffix := "_" + in.node + "-to-" + integrationBridge
	routers := map[string]GatewayRouters{}
	for _, port := range ovsdb.Select(in.session, ovs.PortTable, func(p *ovs.Port) bool { return strings.HasSuffix(p.Name, suffix) }) {
		for _, bridge := range ovsdb.Select(in.session, ovs.BridgeTable, func(b *ovs.Bridge) bool { return slices.Contains(b.Ports, port.UUID) }) {
			routers[bridge.Name] = GatewayRouters{Count: routers[bridge.Name].Count + 1}
		}
	}
	for _, own := range ovsdb.Select(in.session, ovs.PortTable, func(p *ovs.Port) bool { return p.Tag != nil && routers[p.Name].Count > 0 }) {
		routers[own.Name] = GatewayRouters{Count: routers[own.Name].Count, VLAN: *own.Tag}
	}
	return routers
}
