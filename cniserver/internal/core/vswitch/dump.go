// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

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
