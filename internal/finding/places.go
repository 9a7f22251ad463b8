// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

// These are the places that a trace checks. Their values are public.
const (
	PlacePod         = "pod"
	PlaceNetwork     = "network"
	PlaceMapping     = "bridge mapping"
	PlacePortLimit   = "port limit"
	PlaceInterface   = "interface"
	PlaceSouthbound  = "southbound database"
	PlacePort        = "logical port"
	PlaceBinding     = "binding"
	PlaceGatewayNode = "gateway node"
	PlaceAddress     = "address"
	PlaceCheck       = "CNI CHECK"
	PlaceFilters     = "node filters"
	PlaceBandwidth   = "bandwidth"
	PlaceNodePorts   = "node ports"
	PlaceCall        = "CNI call"
	PlaceServer      = "DHCP server"
	PlaceLease       = "lease"
	PlaceSecurity    = "port security"
	PlaceDaemon      = "node daemon"
	PlaceVSwitch     = "Open vSwitch"
	PlaceController  = "controller"
	PlaceNorthbound  = "northbound database"
	PlaceGateway     = "gateway"
	PlaceMTU         = "MTU"
	PlaceHop         = "next hop"
	PlaceScope       = "scope"
	PlaceRouter      = "IPv6 router"
	PlaceUplink      = "uplink MTU"
	PlaceTunnel      = "tunnel MTU"
	PlaceUnicast     = "unicast"
	PlaceDrops       = "dropped frames"
	PlaceAudit       = "audit mode"
)
