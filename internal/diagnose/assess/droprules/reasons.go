// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package droprules

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// DropReason says why frames are dropped. Its values are public, as labels of metrics.
type DropReason string

// These are the reasons of port security.
const (
	DropVLANTag          DropReason = "vlan_tag"
	DropForeignMAC       DropReason = "foreign_mac"
	DropVirtualMAC       DropReason = "virtual_mac"
	DropUnknownStation   DropReason = "unknown_station"
	DropForeignMACInARP  DropReason = "foreign_mac_in_arp"
	DropVirtualMACInARP  DropReason = "virtual_mac_in_arp"
	DropForeignAddress   DropReason = "foreign_address"
	DropAddressFamily    DropReason = "address_family"
	DropOtherProtocol    DropReason = "other_protocol"
	DropForwarded        DropReason = "forwarded"
	DropOtherDestination DropReason = "other_destination"
)

// These are the reasons of the node's nftables rules.
const (
	DropEndedLease          DropReason = "ended_lease"
	DropSiblingAddress      DropReason = "sibling_address"
	DropNodeAddress         DropReason = "node_address"
	DropDHCPServer          DropReason = "dhcp_server"
	DropDHCPRelay           DropReason = "dhcp_relay"
	DropInvalidDHCP         DropReason = "invalid_dhcp"
	DropRouterAdvertisement DropReason = "router_advertisement"
	DropHiddenHeader        DropReason = "hidden_header"
	DropDHCPRate            DropReason = "dhcp_rate"
	DropNeighborRate        DropReason = "neighbor_rate"
	DropNeighborAnswerRate  DropReason = "neighbor_answer_rate"
)

// dropUrgency says when drops are worth an Event.
type dropUrgency int

const (
	// noEvent is for frames that healthy workloads may keep sending.
	noEvent dropUrgency = iota
	// eventIfLasting is for frames of which a healthy workload may lose a few, for example when its address changes.
	eventIfLasting
	// eventAtOnce is for frames that no healthy workload sends.
	eventAtOnce
)

// These functions report whether lasting drops show that the workload loses traffic on which it depends. That isn't known of
// announcements, of a scan, of what others send it for foreign addresses, or of an IP family from which programs fall back.

func harmsAlways(*evidence.DropFacts) bool                     { return true }
func noKnownHarm(*evidence.DropFacts) bool                     { return false }
func harmsIfToPeer(f *evidence.DropFacts) bool                 { return f.ToPeer }
func harmsIfWithoutAddress(f *evidence.DropFacts) bool         { return !f.Port.HasAddress }
func harmsIfToPeerOrWithoutAddress(f *evidence.DropFacts) bool { return f.ToPeer || !f.Port.HasAddress }

// dropRules says what the drops of each reason mean.
var dropRules = map[DropReason]struct {
	findingReason string
	urgency       dropUrgency
	harms         func(*evidence.DropFacts) bool
	explain       func(Case) Explanation
}{
	DropVLANTag:             {podevent.FramesDropped, eventIfLasting, harmsIfToPeer, explainVLANTag},
	DropForeignMAC:          {podevent.ForeignMACDropped, eventAtOnce, harmsIfToPeer, explainForeignMAC},
	DropVirtualMAC:          {podevent.VirtualMACDropped, eventAtOnce, harmsAlways, explainVirtualMAC},
	DropUnknownStation:      {podevent.ForeignMACDropped, eventIfLasting, harmsIfToPeer, explainUnknownStation},
	DropForeignMACInARP:     {podevent.ForeignMACDropped, eventAtOnce, harmsIfToPeer, explainForeignMACInARP},
	DropVirtualMACInARP:     {podevent.VirtualMACDropped, eventAtOnce, harmsAlways, explainVirtualMACInARP},
	DropForeignAddress:      {podevent.PortSecurityDropped, eventIfLasting, harmsIfToPeerOrWithoutAddress, explainForeignAddress},
	DropAddressFamily:       {podevent.FramesDropped, noEvent, noKnownHarm, explainAddressFamily},
	DropOtherProtocol:       {podevent.FramesDropped, noEvent, noKnownHarm, explainOtherProtocol},
	DropForwarded:           {podevent.ForwardedTrafficDropped, eventAtOnce, harmsIfToPeer, explainForwarded},
	DropOtherDestination:    {podevent.ForwardedTrafficDropped, eventIfLasting, noKnownHarm, explainOtherDestination},
	DropEndedLease:          {podevent.PortSecurityDropped, eventIfLasting, harmsAlways, explainEndedLease},
	DropSiblingAddress:      {podevent.FramesDropped, noEvent, noKnownHarm, explainSiblingAddress},
	DropNodeAddress:         {podevent.FramesDropped, eventAtOnce, harmsAlways, explainNodeAddress},
	DropDHCPServer:          {podevent.DHCPMessageDropped, eventAtOnce, harmsAlways, explainDHCPServer},
	DropDHCPRelay:           {podevent.DHCPMessageDropped, eventAtOnce, harmsAlways, explainDHCPRelay},
	DropInvalidDHCP:         {podevent.DHCPMessageDropped, eventAtOnce, harmsIfWithoutAddress, explainInvalidDHCP},
	DropRouterAdvertisement: {podevent.FramesDropped, eventAtOnce, noKnownHarm, explainRouterAdvertisement},
	DropHiddenHeader:        {podevent.FramesDropped, eventIfLasting, harmsAlways, explainHiddenHeader},
	DropDHCPRate:            {podevent.FramesDropped, eventIfLasting, harmsIfWithoutAddress, explainDHCPRate},
	DropNeighborRate:        {podevent.FramesDropped, eventIfLasting, noKnownHarm, explainNeighborRate},
	DropNeighborAnswerRate:  {podevent.FramesDropped, eventIfLasting, harmsAlways, explainNeighborAnswerRate},
}

// DropReasons returns all reasons.
func DropReasons() []DropReason { return slices.Sorted(maps.Keys(dropRules)) }

// IsKnown reports whether r is one of the constants.
func (r DropReason) IsKnown() bool {
	_, isKnown := dropRules[r]
	return isKnown
}

// IsWorthEvent reports whether the pod gets an Event about such drops.
func (r DropReason) IsWorthEvent(areLasting bool) bool {
	urgency := dropRules[r].urgency
	return urgency == eventAtOnce || urgency == eventIfLasting && areLasting
}

// FindingReason returns the reason of the finding, of its Event and of the entry's problem.
func (r DropReason) FindingReason(isVM bool) string {
	switch {
	case !r.IsKnown():
		return podevent.FramesDropped
	case r == DropDHCPServer && isVM:
		return podevent.DHCPServerBlocked
	}
	return dropRules[r].findingReason
}

// DropImpact returns what it means for a workload that frames are dropped.
func DropImpact(d evidence.Drop) finding.Impact {
	if HasFacts(d) && d.Facts.Lasting && dropRules[DropReason(d.Reason)].harms(d.Facts) {
		return finding.Outage
	}
	return finding.Advice
}
