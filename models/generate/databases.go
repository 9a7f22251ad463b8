// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

// database describes one package of models.
type database struct {
	schemaFile string // the models go into its folder
	tables     []string
	// onlyColumns limits the models of some tables. The others have all columns, which the
	// MonitorAll of libovsdb's client needs.
	onlyColumns map[string][]string
	variants    []variant
}

// variant is a model of a table as a later schema has it (package nbschema). It is not in the client
// model, since libovsdb's client refuses a server that lacks a table or a column.
type variant struct{ name, table string }

var databases = []database{
	{
		schemaFile: "nb/ovn-nb.ovsschema",
		tables: []string{
			"ACL", "Address_Set", "Copp", "DHCP_Options", "Gateway_Chassis", "Logical_Router", "Logical_Router_Policy", "Logical_Router_Port",
			"Logical_Router_Static_Route", "Logical_Switch", "Logical_Switch_Port", "Meter", "Meter_Band", "Port_Group", "QoS",
		},
		variants: []variant{
			{name: "Tiered_ACL", table: "ACL"},
			{name: "Relaying_Router_Port", table: "Logical_Router_Port"},
			{name: "Peered_Switch_Port", table: "Logical_Switch_Port"},
			{name: "DHCP_Relay", table: "DHCP_Relay"},
		},
	},
	{
		schemaFile: "sb/ovn-sb.ovsschema",
		tables:     []string{"Chassis", "Encap", "MAC_Binding", "Multicast_Group", "Port_Binding"},
		// sb.Chassis was released as a comparable type, so it can't gain a map or a slice.
		onlyColumns: map[string][]string{"Chassis": {"name", "hostname"}},
	},
	{
		schemaFile: "ovs/vswitch.ovsschema",
		tables:     []string{"Bridge", "Interface", "Open_vSwitch", "Port", "QoS"},
	},
}
