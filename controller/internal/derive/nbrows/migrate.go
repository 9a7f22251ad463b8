// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// This file is the home of the migrations of northbound rows. Most changes need none, because the controller replaces whatever
// differs from the wanted rows. A step is needed only where it decides by the existing rows. It says what an old row means, and
// leaves the row as it is, so that nbdb.Diff sees what the database has. Each step names the last format that needs it. The formats
// are listed in docs/development/compatibility.md.
//
// These are handled elsewhere:
//
//   - Format 1 has the key ovn-dhcp-ipam/nad on its switches. nbdb/mapkeys.go, which is in a lower layer, retains it, and lists the
//     keys of all formats that Diff may remove.
//   - Format 2 has no PluginKey on its switches. ownership.ForeignNADs looks at no ports, and takes the type of the NAD instead.
//   - Format 2 names a network after the first plugin of a list. netdef.Networks.effectiveNADs keeps that name while it has ports.
//
// These let running workloads keep what an earlier format allowed. They are decisions, so they stay beside their rules:
//
//   - Format 3 allows the subnets of two routers on a VLAN to overlap. See netdef/uplinks.go.
//   - Format 4 gives an address an owner on each network of a segment. Both ports keep it (arbiter.Arbiter.strongerClaimant), and
//     a range or record of another network takes no address from a port that has it (arbiter.Arbiter.checkRivals).

// PluginOfSwitch returns the plugin type of the controller that has a switch with these external_ids. It returns "" if all that is
// known is that it isn't the default. ofPorts returns the plugin type of the switch's ports, and may be slow.
func PluginOfSwitch(ids map[string]string, ofPorts func() string) string {
	if plugin := ids[PluginKey]; plugin != "" {
		return plugin
	}
	return pluginOfFormat2(ids, ofPorts)
}

// pluginOfFormat2 returns the plugin type of a switch that lacks PluginKey. Up to format 2, only ports had it.
func pluginOfFormat2(ids map[string]string, ofPorts func() string) string {
	if ids[OwnNetworkKey] == "" {
		return plugintype.OVNKubernetes
	}
	return ofPorts()
}

// NetworkIn returns the network that a row's external_ids name.
func NetworkIn(ids map[string]string) string {
	if hasStaleOwnKeyOfFormat2(ids) {
		return ids[nbdb.NetworkKey]
	}
	return cmp.Or(ids[OwnNetworkKey], ids[nbdb.NetworkKey])
}

// hasStaleOwnKeyOfFormat2 reports whether a row's OwnNetworkKey is left from another plugin type. Up to format 2, a change to the
// default type didn't remove that key.
func hasStaleOwnKeyOfFormat2(ids map[string]string) bool {
	return ids[PluginKey] == plugintype.OVNKubernetes && ids[OwnNetworkKey] != ""
}
