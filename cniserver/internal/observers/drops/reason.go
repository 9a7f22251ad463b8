// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
)

// Reason says why frames are dropped.
type Reason = droprules.DropReason

// These are the reasons of port security.
const (
	VLANTag          = droprules.DropVLANTag
	ForeignMAC       = droprules.DropForeignMAC
	VirtualMAC       = droprules.DropVirtualMAC
	UnknownStation   = droprules.DropUnknownStation
	ForeignMACInARP  = droprules.DropForeignMACInARP
	VirtualMACInARP  = droprules.DropVirtualMACInARP
	ForeignAddress   = droprules.DropForeignAddress
	AddressFamily    = droprules.DropAddressFamily
	OtherProtocol    = droprules.DropOtherProtocol
	Forwarded        = droprules.DropForwarded
	OtherDestination = droprules.DropOtherDestination
)

// These are the reasons of the node's nftables rules.
const (
	EndedLease          = droprules.DropEndedLease
	SiblingAddress      = droprules.DropSiblingAddress
	NodeAddress         = droprules.DropNodeAddress
	DHCPServer          = droprules.DropDHCPServer
	DHCPRelay           = droprules.DropDHCPRelay
	InvalidDHCP         = droprules.DropInvalidDHCP
	RouterAdvertisement = droprules.DropRouterAdvertisement
	HiddenHeader        = droprules.DropHiddenHeader
	DHCPRate            = droprules.DropDHCPRate
	NeighborRate        = droprules.DropNeighborRate
	NeighborAnswerRate  = droprules.DropNeighborAnswerRate
)
