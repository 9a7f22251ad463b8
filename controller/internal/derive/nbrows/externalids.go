// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Keys of external_ids that OVN-Kubernetes also sets on its switches and ports.
const (
	TopologyKey = "k8s.ovn.org/topology"
	NADKey      = "k8s.ovn.org/nad"
)

// PluginKey is the key of external_ids that holds the controller's CNI plugin type, on each switch and each pod's port.
// OVN copies it into the southbound database, where the controller uses it to find its own ports.
const PluginKey = "ovn-dhcp-ipam/plugin"

// OwnNetworkKey is the key of external_ids that holds the network's name if the plugin type is not the default one. With
// the default type, nbdb.NetworkKey holds it.
const OwnNetworkKey = "ovn-dhcp-ipam/network"

// ClientIDKey is the key of external_ids that holds the DHCP client identifier of a port that doesn't use the default
// one.
const ClientIDKey = "ovn-dhcp-ipam/dhcp-client-id"

// VirtualKey is the key of external_ids that holds the virtual IPs of a port, separated by spaces. They are not in the
// port's addresses column, because OVN would then answer ARP for them in place of the pod that currently uses them.
const VirtualKey = "ovn-dhcp-ipam/virtual-ips"

// AnnouncedByNodeKey is the key of external_ids that tells a pod's port with OptionNoAnnouncement from a guest's.
const AnnouncedByNodeKey = "ovn-dhcp-ipam/announced-by-node"

// SettingsKey is the key of external_ids that holds the settings of a network, on its switch.
const SettingsKey = "ovn-dhcp-ipam/settings"

// Port types and options of OVN (ovn-nb(5), Logical_Switch_Port).
const (
	TypeLocalnet      = "localnet"
	OptionNetworkName = "network_name"
	// OptionNoAnnouncement stops OVN from sending gratuitous ARP and RARP for a port. The ports of all guests have it,
	// even if its value is "false", and so do those with AnnouncedByNodeKey.
	OptionNoAnnouncement = "disable_garp_rarp"
	// OptionNoARPResponder stops OVN from answering ARP and neighbor discovery for a port. It is set on the port of a
	// guest that is on localnet or in a zone, or whose address is not confirmed, on ports with adopted addresses, and on those of
	// gateways, DHCP servers and workloads in audit mode. OVN supports it since 24.09.
	OptionNoARPResponder = "disable_arp_nd_rsp"
	// OptionNoUnicastLookup has OVN treat the MAC address of a port that also has UnknownAddress like that of no port.
	// OVN supports it since 24.09.
	OptionNoUnicastLookup = "force_fdb_lookup"
)

// NetworkOfRows returns the network that the existing northbound rows with key k are on, or "" if the rows don't name
// one.
func NetworkOfRows(k rowgroup.Key, rows nbdb.Rows) string {
	switch {
	case !k.IsPort():
		return k.Network()
	case len(rows.Ports) > 0:
		return NetworkIn(rows.Ports[0].ExternalIDs)
	case len(rows.ACLs) > 0:
		return NetworkIn(rows.ACLs[0].ExternalIDs)
	}
	return ""
}

// NetworkIn returns the network that a row's external_ids name. A row can have both nbdb.NetworkKey and OwnNetworkKey if
// its plugin type was changed under an earlier release.
func NetworkIn(ids map[string]string) string {
	if ids[PluginKey] == plugintype.OVNKubernetes {
		return ids[nbdb.NetworkKey]
	}
	return cmp.Or(ids[OwnNetworkKey], ids[nbdb.NetworkKey])
}

// OwnAddressesKey is the key of external_ids that lists a port's own IP addresses, if the column addresses lacks some.
const OwnAddressesKey = "ovn-dhcp-ipam/own-addresses"

// OwnMACKey is the key of external_ids that holds the attachment's own MAC address, if the port has further ones. The
// columns addresses and port_security are sets, so they don't show which one that is.
const OwnMACKey = "ovn-dhcp-ipam/own-mac"

// LeaseKey is the key of external_ids that holds a stored lease, as JSON.
const LeaseKey = "ovn-dhcp-ipam/lease"

// IsolatedKey is the key of external_ids that marks a port that is enabled only for OVN's DHCP answers. In all other
// respects, such a port counts as disabled.
const IsolatedKey = "ovn-dhcp-ipam/isolated"

// UplinkEditedKey is the key of external_ids that marks a port whose entry has yet to be told of an edit of its network's uplink.
const UplinkEditedKey = "ovn-dhcp-ipam/uplink-edited"
