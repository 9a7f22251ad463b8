// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// A meaning says what the findings about an attachment that have one reason have in common.
type meaning struct {
	kind finding.Kind
	// impact is that on a running workload, unless a rule knows better.
	impact finding.Impact
	// place is where a trace shows the finding.
	place string
	// isRechecked reports whether a trace has newer facts than the entry. It is nil if no check can have any.
	isRechecked func(*attachment) bool
	// remedy is for a finding that has only the message in the entry to go by.
	remedy string
}

func byNode(a *attachment) bool       { return a.Node != nil }
func byController(a *attachment) bool { return a.Controller != nil && !a.Controller.Busy }

const traceShowsRemedy = "run trace as a user who may ask the daemons, which shows the cause and what to do"

// meanings has each reason for which an attachment's finding can be more than advice.
var meanings = map[string]meaning{
	podevent.NoBridgeMapping:  {finding.Segment, finding.Outage, placeMapping, byNode, "add the physical network to the node's ovn-bridge-mappings"},
	podevent.SiteUnreachable:  {finding.Segment, finding.Outage, PlaceGateway, byProbes, traceShowsRemedy},
	podevent.GatewaySilent:    {finding.Segment, finding.Outage, PlaceGateway, byProbes, "check the gateway, and its address in the DHCP scope"},
	podevent.LargePacketsLost: {finding.Segment, finding.Outage, PlaceMTU, byProbes, traceShowsRemedy},
	podevent.DuplicateAddress: {finding.Workload, finding.Outage, placeAddress, byNode, "find the other host by its MAC address, and give it another address"},

	podevent.InterfaceBroken:     {finding.Workload, finding.Outage, placeInterface, byNode, traceShowsRemedy},
	podevent.FiltersNotInstalled: {finding.Workload, finding.AtRisk, placeFilters, byNode, "see docs/concepts/node-filters.md for what the filters need"},

	podevent.DHCPLeaseLost:         {finding.Workload, finding.Outage, placeLease, nil, "check the DHCP server and the way to it"},
	podevent.DHCPLeaseOverdue:      {finding.Workload, finding.AtRisk, placeLease, nil, "check the DHCP server and the way to it"},
	podevent.DHCPNoLease:           {finding.Workload, finding.Outage, placeLease, nil, "check the DHCP server and the way to it"},
	podevent.DHCPRenewalUnanswered: {finding.Workload, finding.AtRisk, placeLease, nil, "check the DHCP server and the way to it"},
	podevent.DHCPRenewalEnded:      {finding.Workload, finding.AtRisk, placeLease, nil, "reserve the address on the server before the lease ends, or let the guest's DHCP client get another"},
	podevent.RenewalNotSent:        {finding.Workload, finding.AtRisk, placeLease, byNode, "fix that on the node or in the pod; the DHCP server is not the cause"},
	podevent.AddressNotAdopted:     {finding.Workload, finding.Outage, placeAddress, byNode, rejectedRemedy},

	podevent.PortSecurityDropped:     {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},
	podevent.ForeignMACDropped:       {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},
	podevent.VirtualMACDropped:       {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},
	podevent.ForwardedTrafficDropped: {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},
	podevent.StationRejected:         {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},
	podevent.DHCPServerBlocked:       {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},
	podevent.DHCPMessageDropped:      {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},
	podevent.FramesDropped:           {finding.Workload, finding.Outage, PlaceDrops, byNode, traceShowsRemedy},

	podevent.AddressInUse:        {finding.Workload, finding.Outage, placeAddress, byController, ""},
	podevent.AddressRefused:      {finding.Workload, finding.Outage, placeAddress, byController, ""},
	podevent.MACAddressInUse:     {finding.Workload, finding.Outage, placePort, byController, "give the workload a MAC address of its own"},
	podevent.DHCPClientIDInUse:   {finding.Workload, finding.Outage, placePort, byController, "give the workload a client identifier of its own"},
	podevent.NameCollision:       {finding.Workload, finding.Outage, placePort, byController, ""},
	podevent.IPFamilyTurnedOff:   {finding.Workload, finding.Outage, placePort, byController, ""},
	podevent.TunnelKeysExhausted: {finding.Workload, finding.Outage, placePort, byController, ""},
	podevent.NorthboundRefused:   {finding.Workload, finding.Outage, placePort, byController, ""},
	podevent.PortNotBound:        {finding.Workload, finding.Outage, placeBinding, byController, "check ovn-controller on the pod's node"},
	podevent.NoGatewayNode:       {finding.Network, finding.Outage, placeGatewayNode, byController, ""},
	// With these, OVN keeps the port's rows as they are.
	podevent.AdoptionNotRecorded: {finding.Workload, finding.AtRisk, placePort, byController, ""},
	podevent.InternalError:       {finding.Workload, finding.AtRisk, placePort, byController, ""},
	podevent.InvalidAnnotation:   {finding.Workload, finding.AtRisk, placeCall, byController, ""},
	podevent.NetworkUnusable:     {finding.Network, finding.AtRisk, placeNetwork, byController, ""},

	podevent.FailedCreatePodSandBox: {finding.Workload, finding.Outage, placeCall, byNode, traceShowsRemedy},
	podevent.NotAttached:            {finding.Workload, finding.Outage, placeCall, byNode, traceShowsRemedy},
	podevent.NetworkNotFound:        {finding.Network, finding.AtRisk, placeNetwork, nil, "create the NetworkAttachmentDefinition, or correct its name in the pod"},
	podevent.InvalidNetworkConfig:   {finding.Network, finding.AtRisk, placeNetwork, nil, "correct the NetworkAttachmentDefinition"},
	podevent.NodeDaemonNotReady:     {finding.Node, finding.AtRisk, PlaceDaemon, byNode, "see the daemon's log, and the nodeSelector and tolerations of its DaemonSet"},
	podevent.ControllerNotReady:     {finding.Node, finding.AtRisk, PlaceController, byController, "see the controller's log"},
}

// meaningOf returns the meaning of a reason. One that this version doesn't know is shown with the port.
func meaningOf(reason string) meaning {
	if m, ok := meanings[reason]; ok {
		return m
	}
	if m, ok := checkMeanings[reason]; ok {
		return m
	}
	return meaning{kind: finding.Workload, impact: finding.Outage, place: placePort, isRechecked: byController}
}

// AttachmentReasons returns the reasons for which status can show an attachment with an outage or a risk.
func AttachmentReasons() []string { return slices.Sorted(maps.Keys(meanings)) }
