// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"

// This file has the rows by which a router reaches the site and its DHCP server.

// StaticRoute is a row of table Logical_Router_Static_Route.
type StaticRoute struct {
	UUID  string
	Owner string
	// Router is the name of the router that has the route.
	Router          string
	Prefix, NextHop string
	ExternalIDs     map[string]string // has OwnIDKey and OwnTopologyKey
}

// GatewayChassis is a row of table Gateway_Chassis: a chassis that can have a router's port.
type GatewayChassis struct {
	UUID  string
	Name  string
	Owner string
	// RouterPort is the name of that port.
	RouterPort string
	// Chassis is the name of the chassis, not its host name.
	Chassis string
	// Priority is from 0 to 32,767. Of the chassis that work, the one with the highest has the port.
	Priority    int
	ExternalIDs map[string]string
}

// DHCPRelay is a row of table DHCP_Relay: see Session.HasDHCPRelay.
type DHCPRelay struct {
	UUID  string
	Name  string
	Owner string
	// Server is an IPv4 address.
	Server      string
	ExternalIDs map[string]string
}

// DHCPRelayUUID returns the UUID of the row with a name.
func DHCPRelayUUID(name string) string { return rowUUID(nb.DHCPRelayTable, name) }

// HasDHCPRelay reports whether the server has the table DHCP_Relay, which came with OVN 24.09. If not, it refuses
// a DHCPRelay, and a RouterPort that refers to one.
func (s *Session) HasDHCPRelay() bool { return s.session.Serves(nb.DHCPRelayTable) }

// HasSwitchPeers reports whether the server can join two switches, which came with OVN 25.03. If not, it refuses a Port with a Peer.
func (s *Session) HasSwitchPeers() bool { return s.session.ServesColumn(portTable, "peer") }

func (r *StaticRoute) header() header {
	return header{name: idOf(r.ExternalIDs), uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.Router}
}

func (r *StaticRoute) toModel(ids map[string]string) rowModel {
	return &nb.LogicalRouterStaticRoute{IPPrefix: r.Prefix, Nexthop: r.NextHop, ExternalIDs: ids}
}

func staticRouteFromModel(m *nb.LogicalRouterStaticRoute) StaticRoute {
	return StaticRoute{Prefix: m.IPPrefix, NextHop: m.Nexthop}
}

func (r *GatewayChassis) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs, parentName: &r.RouterPort}
}

func (r *GatewayChassis) toModel(ids map[string]string) rowModel {
	return &nb.GatewayChassis{Name: r.Name, ChassisName: r.Chassis, Priority: r.Priority, ExternalIDs: ids}
}

func gatewayChassisFromModel(m *nb.GatewayChassis) GatewayChassis {
	return GatewayChassis{Name: m.Name, Chassis: m.ChassisName, Priority: m.Priority}
}

func (r *DHCPRelay) header() header {
	return header{name: r.Name, uuid: &r.UUID, owner: &r.Owner, ids: &r.ExternalIDs}
}

func (r *DHCPRelay) toModel(ids map[string]string) rowModel {
	return &nb.DHCPRelay{Name: r.Name, Servers: optional(r.Server), ExternalIDs: ids}
}

func dhcpRelayFromModel(m *nb.DHCPRelay) DHCPRelay {
	return DHCPRelay{Name: m.Name, Server: valueOf(m.Servers)}
}
