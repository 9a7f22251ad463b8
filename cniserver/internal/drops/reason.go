// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"

// Reason says why frames are dropped.
type Reason = assess.DropReason

// These are the reasons of port security.
const (
	VLANTag          = assess.DropVLANTag
	ForeignMAC       = assess.DropForeignMAC
	VirtualMAC       = assess.DropVirtualMAC
	UnknownStation   = assess.DropUnknownStation
	ForeignMACInARP  = assess.DropForeignMACInARP
	VirtualMACInARP  = assess.DropVirtualMACInARP
	ForeignAddress   = assess.DropForeignAddress
	AddressFamily    = assess.DropAddressFamily
	OtherProtocol    = assess.DropOtherProtocol
	Forwarded        = assess.DropForwarded
	OtherDestination = assess.DropOtherDestination
)

// These are the reasons of the node's nftables rules.
const (
	EndedLease          = assess.DropEndedLease
	SiblingAddress      = assess.DropSiblingAddress
	NodeAddress         = assess.DropNodeAddress
	DHCPServer          = assess.DropDHCPServer
	DHCPRelay           = assess.DropDHCPRelay
	InvalidDHCP         = assess.DropInvalidDHCP
	RouterAdvertisement = assess.DropRouterAdvertisement
	HiddenHeader        = assess.DropHiddenHeader
	DHCPRate            = assess.DropDHCPRate
	NeighborRate        = assess.DropNeighborRate
	NeighborAnswerRate  = assess.DropNeighborAnswerRate
)
