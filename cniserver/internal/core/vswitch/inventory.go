// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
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
	uplinks := map[string]int{}
	for _, port := range ovsdb.Select(in.session, ovs.PortTable, func(p *ovs.Port) bool { return topology.IsUplinkPatchPort(p.Name) }) {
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

// Placement says where in Open vSwitch a network device is.
type Placement struct {
	// OffSite means that the device is no interface of the node on the site's network: it is on OVN's integration
	// bridge, or is one of the ports that a node daemon adds for a moment.
	OffSite bool
	// PhysicalNetworks are the names that are mapped to the device's bridge, sorted.
	PhysicalNetworks []string
	// VLAN is the tag of the device's port, or 0.
	VLAN int
}

// Placements returns the place of each interface of Open vSwitch, by its name.
func (in Inventory) Placements() map[string]Placement {
	mappings := bridgeMappings(in.session)
	byPort := map[string]Placement{}
	for _, bridge := range ovsdb.Select(in.session, ovs.BridgeTable, func(*ovs.Bridge) bool { return true }) {
		place := Placement{OffSite: bridge.Name == integrationBridge, PhysicalNetworks: networksMappedTo(mappings, bridge.Name)}
		for _, port := range bridge.Ports {
			byPort[port] = place
		}
	}
	byInterface := map[string]Placement{}
	for _, port := range ovsdb.Select(in.session, ovs.PortTable, func(*ovs.Port) bool { return true }) {
		place := byPort[port.UUID]
		if port.Tag != nil {
			place.VLAN = *port.Tag
		}
		for _, member := range port.Interfaces {
			byInterface[member] = place
		}
	}
	byName := map[string]Placement{}
	for _, i := range ovsdb.Select(in.session, ovs.InterfaceTable, func(*ovs.Interface) bool { return true }) {
		place := byInterface[i.UUID]
		place.OffSite = place.OffSite || isInternalPortName(i.Name)
		byName[i.Name] = place
	}
	return byName
}

// isInternalPortName reports whether internalPortName may have returned a name.
func isInternalPortName(name string) bool {
	digits, ok := strings.CutPrefix(name, "dhcp")
	id, err := hex.DecodeString(digits)
	return ok && err == nil && len(id) == 5
}

// networksMappedTo returns the physical networks of a bridge in ovn-bridge-mappings, sorted.
func networksMappedTo(mappings, bridge string) (networks []string) {
	for pair := range strings.SplitSeq(mappings, ",") {
		if network, found := strings.CutSuffix(strings.TrimSpace(pair), ":"+bridge); found {
			networks = append(networks, network)
		}
	}
	slices.Sort(networks)
	return networks
}

// Dump describes the bridges with their ports for a bug report. It leaves out the options of interfaces, which can hold
// IPsec keys.
func (in Inventory) Dump() string {
	var text strings.Builder
	fmt.Fprintf(&text, "Bridge mappings: %q\n", bridgeMappings(in.session))
	for _, row := range in.session.Rows(ovs.BridgeTable) {
		bridge := row.(*ovs.Bridge)
		fmt.Fprintf(&text, "Bridge %s, datapath type %q\n", bridge.Name, bridge.DatapathType)
		for _, uuid := range bridge.Ports {
			if port, ok := in.session.Row(ovs.PortTable, uuid).(*ovs.Port); ok {
				in.dumpPort(&text, port)
			}
		}
	}
	return text.String()
}

func (in Inventory) dumpPort(text *strings.Builder, port *ovs.Port) {
	fmt.Fprintf(text, "  Port %s%s\n", port.Name, optionalColumn("tag", port.Tag))
	for _, uuid := range port.Interfaces {
		if i, ok := in.session.Row(ovs.InterfaceTable, uuid).(*ovs.Interface); ok {
			columns := optionalColumn("ofport", i.Ofport) + optionalColumn("error", i.Error)
			fmt.Fprintf(text, "    Interface %s%s, external_ids %q\n", i.Name, columns, i.ExternalIDs)
		}
	}
}

func optionalColumn[T any](name string, value *T) string {
	if value == nil {
		return ""
	}
	return fmt.Sprintf(", %s %v", name, *value)
}
