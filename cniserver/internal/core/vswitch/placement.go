// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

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
