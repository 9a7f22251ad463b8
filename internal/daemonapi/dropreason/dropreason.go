// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dropreason names the reasons for which a workload's frames are dropped. The node's filters count by them, and package
// droprules says what each one means.
package dropreason

import "slices"

// Reason says why frames are dropped. Its values are public, as labels of metrics.
type Reason string

// These are the reasons of port security.
const (
	VLANTag          Reason = "vlan_tag"
	ForeignMAC       Reason = "foreign_mac"
	VirtualMAC       Reason = "virtual_mac"
	UnknownStation   Reason = "unknown_station"
	ForeignMACInARP  Reason = "foreign_mac_in_arp"
	VirtualMACInARP  Reason = "virtual_mac_in_arp"
	ForeignAddress   Reason = "foreign_address"
	AddressFamily    Reason = "address_family"
	OtherProtocol    Reason = "other_protocol"
	Forwarded        Reason = "forwarded"
	OtherDestination Reason = "other_destination"
)

// These are the reasons of the node's nftables rules.
const (
	EndedLease          Reason = "ended_lease"
	SiblingAddress      Reason = "sibling_address"
	NodeAddress         Reason = "node_address"
	DHCPServer          Reason = "dhcp_server"
	DHCPRelay           Reason = "dhcp_relay"
	InvalidDHCP         Reason = "invalid_dhcp"
	RouterAdvertisement Reason = "router_advertisement"
	HiddenHeader        Reason = "hidden_header"
	DHCPRate            Reason = "dhcp_rate"
	NeighborRate        Reason = "neighbor_rate"
	NeighborAnswerRate  Reason = "neighbor_answer_rate"
)

var all = [...]Reason{
	VLANTag, ForeignMAC, VirtualMAC, UnknownStation, ForeignMACInARP, VirtualMACInARP, ForeignAddress, AddressFamily, OtherProtocol, Forwarded, OtherDestination,
	EndedLease, SiblingAddress, NodeAddress, DHCPServer, DHCPRelay, InvalidDHCP, RouterAdvertisement, HiddenHeader, DHCPRate, NeighborRate, NeighborAnswerRate,
}

// All returns all reasons, in alphabetical order.
func All() []Reason { return slices.Sorted(slices.Values(all[:])) }

// IsKnown reports whether r is one of the constants.
func (r Reason) IsKnown() bool { return slices.Contains(all[:], r) }
