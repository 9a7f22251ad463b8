// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// UnknownAddress in the column addresses makes a port get the frames for MAC addresses that no port lists.
const UnknownAddress = "unknown"

// PlaceholderMAC fills the addresses column of a disabled port. No pod can have this MAC address.
const PlaceholderMAC = "00:00:00:00:00:00"

// Addresses in port_security (ovn-nb(5), Logical_Switch_Port) for ports that are not limited to their own addresses.
// Unless port_security also lists an IPv6 address, it stops neighbor discovery and router advertisements, which no ACL
// can stop.
const (
	// NoAddress lets DHCP requests and ARP probes pass (RFC 5227).
	NoAddress = "0.0.0.0"
	// AnyAddress lets all IPv4 pass in both directions, because a DHCP server may send its reply to the address that it
	// offers. ACLs limit what such a port may send.
	AnyAddress = "0.0.0.0/0"
)

// IsElementOf returns a function that reports whether an element of addresses or port_security is that of a MAC address.
func IsElementOf(mac string) func(string) bool {
	return func(element string) bool { return strings.HasPrefix(element, mac) }
}

// OwnElements returns the elements of a port's column addresses or port_security that are not those of further MAC addresses.
func OwnElements(p nbdb.Port, column []string) []string {
	mac := p.ExternalIDs[OwnMACKey]
	if mac == "" {
		return column
	}
	i := slices.IndexFunc(column, IsElementOf(mac))
	if i < 0 {
		return column // another program has changed the row, so it may have any address
	}
	return column[i : i+1]
}

// allowsAnyIPv4 reports whether port_security allows a port all IPv4 addresses.
func allowsAnyIPv4(security []string) bool {
	return !slices.ContainsFunc(security, func(s string) bool {
		fields := strings.Fields(s) // the MAC address is first
		return len(fields) > 1 && fields[1] != AnyAddress
	})
}

// JoinAddrs returns addresses as a column lists them, separated by spaces.
func JoinAddrs(addrs []netip.Addr) string { return strings.Join(podnet.Texts(addrs), " ") }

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

// ArrivedKey is the key of external_ids that holds the time at which a controller has first seen that a guest has migrated
// to a port, in the form of RFC 3339.
const ArrivedKey = "ovn-dhcp-ipam/arrived"

// auditKey is the key of external_ids that marks a port in audit mode. It holds the elements that port_security would
// otherwise have, separated by commas.
const auditKey = "ovn-dhcp-ipam/audited-port-security"

// IsAudited reports whether a port is in audit mode.
func IsAudited(p nbdb.Port) bool { return p.ExternalIDs[auditKey] != "" }

// SuspendPortSecurity puts a port into audit mode, and empties its column port_security.
func SuspendPortSecurity(p *nbdb.Port) {
	p.ExternalIDs[auditKey] = strings.Join(p.PortSecurity, ",")
	p.PortSecurity = nil
}

// PortSecurityOf returns a port's column port_security as it is without audit mode.
func PortSecurityOf(p nbdb.Port) []string {
	if IsAudited(p) {
		return strings.Split(p.ExternalIDs[auditKey], ",")
	}
	return p.PortSecurity
}
