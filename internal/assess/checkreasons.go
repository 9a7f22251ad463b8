// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These reasons come only from the checks of a trace, and have no Event.
const (
	reasonPodNotRunning     = "PodNotRunning"
	reasonPodStarting       = "PodStarting"
	reasonMisdirected       = "TraceMisdirected"
	reasonNoNodeForNetwork  = "NoNodeForNetwork"
	reasonNotRequested      = "ResourceNotRequested"
	reasonNoVSwitch         = "OpenVSwitchUnavailable"
	reasonNoNorthbound      = "NorthboundUnavailable"
	reasonNoSouthbound      = "SouthboundUnavailable"
	reasonNoAddressSeen     = "NoAddressSeen"
	reasonAddressChanging   = "AddressChanging"
	reasonClaimUnanswered   = "ClaimUnanswered"
	reasonSlowLease         = "FirstLeaseSlow"
	reasonRestartNeeded     = "RestartNeeded"
	reasonNetworkMoved      = "NetworkMoved"
	reasonStationWaits      = "StationNotBound"
	reasonAuditPending      = "AuditPending"
	reasonAuditNotReady     = "AuditNotReady"
	reasonPortOutOfDate     = "PortOutOfDate"
	reasonDropsUnknown      = "DropsUnknown"
	reasonNoPlugin          = "PluginNotInstalled"
	reasonCheckFailed       = "CheckFailed"
	reasonCheckWarned       = "CheckWarned"
	reasonAwaitsMigration   = "AwaitsMigration"
	reasonBandwidthIgnored  = "BandwidthNotEnforced"
	reasonNodePortsDiverted = "NodePortsDiverted"
	reasonIsolated          = "IsolatedByPolicy"
	reasonUndeclaredPort    = "UndeclaredPort"
	reasonCNICheckFails     = "CNICheckFails"
	reasonNoSubnetRoute     = "NoSubnetRoute"
)

// These reasons are like those above, and are about DHCP servers, layer2 networks and traced packets.
const (
	reasonServerSilent  = "DHCPServerSilent"
	reasonNoOffer       = "NoDHCPOffer"
	reasonServersDiffer = "DHCPServersDiffer"
	reasonWrongScope    = "DHCPScopeMismatch"
	reasonNextHopSilent = "NextHopSilent"
	reasonZoneCutOff    = "ZoneUnreachable"
	reasonNotSent       = "PacketNotSent"
	reasonPacketDropped = "PacketDropped"
	reasonUnanswered    = "PacketUnanswered"
)

// checkMeanings is like meanings. The flows of a running workload outlast the daemons and databases that have made them.
var checkMeanings = map[string]meaning{
	podevent.ManyPortsOnNode:     {kind: finding.Segment, impact: finding.AtRisk},
	podevent.NodeBacklogTooSmall: {kind: finding.Segment, impact: finding.AtRisk},

	podevent.HostSilent: {kind: finding.Segment, impact: finding.Advice, place: PlaceGateway},
	reasonServerSilent:  {kind: finding.Segment, impact: finding.Outage},
	reasonNoOffer:       {kind: finding.Segment, impact: finding.Outage},
	reasonServersDiffer: {kind: finding.Segment, impact: finding.Advice},
	reasonWrongScope:    {kind: finding.Network, impact: finding.AtRisk},
	reasonNextHopSilent: {kind: finding.Network, impact: finding.AtRisk},
	reasonZoneCutOff:    {kind: finding.Network, impact: finding.Outage},
	reasonNotSent:       {kind: finding.Workload, impact: finding.Advice},
	reasonPacketDropped: {kind: finding.Workload, impact: finding.Outage},
	reasonUnanswered:    {kind: finding.Workload, impact: finding.Advice},

	podevent.WrongResourceName:   {kind: finding.Network, impact: finding.AtRisk},
	podevent.WrongPluginType:     {kind: finding.Network, impact: finding.AtRisk},
	podevent.UnknownGatewayNode:  {kind: finding.Network, impact: finding.AtRisk},
	podevent.UnmappedGatewayNode: {kind: finding.Network, impact: finding.AtRisk},
	podevent.StartedWithoutLease: {finding.Workload, finding.Advice, placeLease, nil, "if the guest needs a lease on this NIC, check the DHCP server and the way to it"},

	reasonPodNotRunning: {kind: finding.Workload, impact: finding.Advice},
	reasonPodStarting:   {kind: finding.Workload, impact: finding.Advice},
	reasonMisdirected:   {kind: finding.Workload, impact: finding.Advice},
	reasonIsolated:      {kind: finding.Workload, impact: finding.Advice},
	reasonNetworkMoved:  {kind: finding.Network, impact: finding.Advice},
	reasonNoVSwitch:     {kind: finding.Node, impact: finding.AtRisk},
	reasonNoNorthbound:  {kind: finding.Node, impact: finding.AtRisk},
	reasonNoSouthbound:  {kind: finding.Node, impact: finding.AtRisk},
	reasonNoPlugin:      {kind: finding.Node, impact: finding.AtRisk},
	reasonCNICheckFails: {kind: finding.Workload, impact: finding.AtRisk},
}

// failureReasons has the reason of a failure at each place, for the checks that name none.
var failureReasons = map[string]string{
	placeScope:       reasonWrongScope,
	placeHop:         reasonNextHopSilent,
	placePod:         reasonPodNotRunning,
	placeNetwork:     podevent.InvalidNetworkConfig,
	PlaceDaemon:      podevent.NodeDaemonNotReady,
	PlaceVSwitch:     reasonNoVSwitch,
	placeMapping:     podevent.NoBridgeMapping,
	placeCall:        podevent.NotAttached,
	placeLease:       podevent.NotAttached,
	placeInterface:   podevent.InterfaceBroken,
	PlaceController:  podevent.ControllerNotReady,
	PlaceNorthbound:  reasonNoNorthbound,
	placeSouthbound:  reasonNoSouthbound,
	placePort:        reasonPortOutOfDate,
	placeBinding:     podevent.PortNotBound,
	placeGatewayNode: podevent.NoGatewayNode,
	placeSecurity:    reasonPortOutOfDate,
	PlaceGateway:     podevent.SiteUnreachable,
	PlaceMTU:         podevent.LargePacketsLost,
	placeFilters:     podevent.FiltersNotInstalled,
	placeCheck:       reasonCNICheckFails,
}

// warningReasons is like failureReasons.
var warningReasons = map[string]string{
	placeScope:       reasonWrongScope,
	placeHop:         reasonNextHopSilent,
	placeGatewayNode: podevent.UnknownGatewayNode,
	placeMapping:     podevent.UnmappedGatewayNode,
	placeCall:        reasonAwaitsMigration,
	placePort:        reasonAwaitsMigration,
	PlaceMTU:         podevent.LargePacketsLost,
	placeCheck:       reasonNoPlugin,
	placeBandwidth:   reasonBandwidthIgnored,
	placeNodePorts:   reasonNodePortsDiverted,
}
