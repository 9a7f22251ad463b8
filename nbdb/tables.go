// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// Tables that are treated specially somewhere.
const (
	switchTable     = nb.LogicalSwitchTable
	portTable       = nb.LogicalSwitchPortTable
	aclTable        = nb.ACLTable
	addressSetTable = nb.AddressSetTable
)

// allTables has the tables in which groups have rows. The columns by which a parent refers to its
// rows are not monitored, so a port that comes or goes changes only one small row.
var allTables = []*table{
	{
		name:     switchTable,
		rows:     rowsOf(func(r *Rows) *[]Switch { return &r.Switches }, switchFromModel),
		columns:  []string{"name", externalIDs, "other_config"},
		optional: []string{"other_config"}, // for a host's model
		emptied:  libovsdb.Row{"ports": uuidSet(), "acls": uuidSet(), "qos_rules": uuidSet(), "other_config": ovsMap(nil)},
	},
	{
		name: portTable,
		rows: rowsOf(func(r *Rows) *[]Port { return &r.Ports }, portFromModel),
		columns: []string{
			"name", "type", "addresses", "port_security", "options", externalIDs, "tag", "tag_request", "dhcpv4_options", "enabled", "up", "peer",
		},
		optional: []string{"peer"},
		readOnly: []string{"up"},
		parents:  []reference{{switchTable, "ports"}},
		pack:     packPort,
	},
	{
		name:            nb.PortGroupTable,
		rows:            rowsOf(func(r *Rows) *[]PortGroup { return &r.PortGroups }, portGroupFromModel),
		columns:         []string{"name", externalIDs, "ports"},
		members:         "ports",
		membersArePorts: true,
		emptied:         libovsdb.Row{"ports": uuidSet(), "acls": uuidSet()},
	},
	{
		name:    addressSetTable,
		rows:    rowsOf(func(r *Rows) *[]AddressSet { return &r.AddressSets }, addressSetFromModel),
		columns: []string{"name", externalIDs, "addresses"},
		members: "addresses",
	},
	{
		name:         aclTable,
		rows:         rowsOf(func(r *Rows) *[]ACL { return &r.ACLs }, aclFromModel),
		columns:      []string{"name", "direction", "priority", "match", "tier", "action", "options", externalIDs, "log", "severity", "meter", "label"},
		optional:     []string{"tier"},
		parents:      []reference{{nb.PortGroupTable, "acls"}, {switchTable, "acls"}},
		storesParent: true,
	},
	{
		name:         nb.QoSTable,
		rows:         rowsOf(func(r *Rows) *[]QoS { return &r.QoS }, qosFromModel),
		columns:      []string{"direction", "priority", "match", "action", "bandwidth", externalIDs},
		parents:      []reference{{switchTable, "qos_rules"}},
		storesParent: true,
	},
	{
		name:       nb.LogicalRouterTable,
		rows:       rowsOf(func(r *Rows) *[]Router { return &r.Routers }, routerFromModel),
		columns:    []string{"name", "options", externalIDs, "copp"},
		optional:   []string{"copp"}, // for a host's model
		randomUUID: true,
	},
	{
		name:         nb.LogicalRouterPortTable,
		rows:         rowsOf(func(r *Rows) *[]RouterPort { return &r.RouterPorts }, routerPortFromModel),
		columns:      []string{"name", "mac", "networks", "options", externalIDs, "dhcp_relay"},
		optional:     []string{"dhcp_relay"},
		refersToRoot: true,
		parents:      []reference{{nb.LogicalRouterTable, "ports"}},
		storesParent: true,
	},
	{
		name:         nb.LogicalRouterPolicyTable,
		rows:         rowsOf(func(r *Rows) *[]RouterPolicy { return &r.RouterPolicies }, routerPolicyFromModel),
		columns:      []string{"priority", "match", "action", externalIDs},
		parents:      []reference{{nb.LogicalRouterTable, "policies"}},
		storesParent: true,
	},
	{
		name:         nb.LogicalRouterStaticRouteTable,
		rows:         rowsOf(func(r *Rows) *[]StaticRoute { return &r.StaticRoutes }, staticRouteFromModel),
		columns:      []string{"ip_prefix", "nexthop", externalIDs},
		parents:      []reference{{nb.LogicalRouterTable, "static_routes"}},
		storesParent: true,
		selected:     true,
		marked:       true,
		pack:         packRoute,
	},
	{
		name:         nb.GatewayChassisTable,
		rows:         rowsOf(func(r *Rows) *[]GatewayChassis { return &r.GatewayChassis }, gatewayChassisFromModel),
		columns:      []string{"name", "chassis_name", "priority", externalIDs},
		parents:      []reference{{nb.LogicalRouterPortTable, "gateway_chassis"}},
		storesParent: true,
		selected:     true,
	},
	{
		name:          nb.DHCPRelayTable,
		rows:          rowsOf(func(r *Rows) *[]DHCPRelay { return &r.DHCPRelays }, dhcpRelayFromModel),
		columns:       []string{"name", "servers", externalIDs},
		selected:      true,
		optionalTable: true,
	},
	{
		name:    nb.DHCPOptionsTable,
		rows:    rowsOf(func(r *Rows) *[]DHCPOptions { return &r.DHCPOptions }, dhcpOptionsFromModel),
		columns: []string{"cidr", "options", externalIDs},
	},
	{
		name:     nb.MeterTable,
		rows:     rowsOf(func(r *Rows) *[]Meter { return &r.Meters }, meterFromModel),
		columns:  []string{"name", "unit", "fair", externalIDs},
		selected: true,
	},
	{
		name:         nb.MeterBandTable,
		rows:         rowsOf(func(r *Rows) *[]MeterBand { return &r.MeterBands }, meterBandFromModel),
		columns:      []string{"action", "rate", "burst_size", externalIDs},
		parents:      []reference{{nb.MeterTable, "bands"}},
		storesParent: true,
		selected:     true,
	},
	{
		name:     nb.CoppTable,
		rows:     rowsOf(func(r *Rows) *[]Copp { return &r.Copps }, coppFromModel),
		columns:  []string{"name", "meters", externalIDs},
		selected: true,
	},
}
