// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package droprules

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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
var dropRules = map[dropreason.Reason]struct {
	findingReason string
	urgency       dropUrgency
	harms         func(*evidence.DropFacts) bool
	explain       func(Case) Explanation
}{
	dropreason.VLANTag:             {podevent.FramesDropped, eventIfLasting, harmsIfToPeer, explainVLANTag},
	dropreason.ForeignMAC:          {podevent.ForeignMACDropped, eventAtOnce, harmsIfToPeer, explainForeignMAC},
	dropreason.VirtualMAC:          {podevent.VirtualMACDropped, eventAtOnce, harmsAlways, explainVirtualMAC},
	dropreason.UnknownStation:      {podevent.ForeignMACDropped, eventIfLasting, harmsIfToPeer, explainUnknownStation},
	dropreason.ForeignMACInARP:     {podevent.ForeignMACDropped, eventAtOnce, harmsIfToPeer, explainForeignMACInARP},
	dropreason.VirtualMACInARP:     {podevent.VirtualMACDropped, eventAtOnce, harmsAlways, explainVirtualMACInARP},
	dropreason.ForeignAddress:      {podevent.PortSecurityDropped, eventIfLasting, harmsIfToPeerOrWithoutAddress, explainForeignAddress},
	dropreason.AddressFamily:       {podevent.FramesDropped, noEvent, noKnownHarm, explainAddressFamily},
	dropreason.OtherProtocol:       {podevent.FramesDropped, noEvent, noKnownHarm, explainOtherProtocol},
	dropreason.Forwarded:           {podevent.ForwardedTrafficDropped, eventAtOnce, harmsIfToPeer, explainForwarded},
	dropreason.OtherDestination:    {podevent.ForwardedTrafficDropped, eventIfLasting, noKnownHarm, explainOtherDestination},
	dropreason.EndedLease:          {podevent.PortSecurityDropped, eventIfLasting, harmsAlways, explainEndedLease},
	dropreason.SiblingAddress:      {podevent.FramesDropped, noEvent, noKnownHarm, explainSiblingAddress},
	dropreason.NodeAddress:         {podevent.FramesDropped, eventAtOnce, harmsAlways, explainNodeAddress},
	dropreason.DHCPServer:          {podevent.DHCPMessageDropped, eventAtOnce, harmsAlways, explainDHCPServer},
	dropreason.DHCPRelay:           {podevent.DHCPMessageDropped, eventAtOnce, harmsAlways, explainDHCPRelay},
	dropreason.InvalidDHCP:         {podevent.DHCPMessageDropped, eventAtOnce, harmsIfWithoutAddress, explainInvalidDHCP},
	dropreason.RouterAdvertisement: {podevent.FramesDropped, eventAtOnce, noKnownHarm, explainRouterAdvertisement},
	dropreason.HiddenHeader:        {podevent.FramesDropped, eventIfLasting, harmsAlways, explainHiddenHeader},
	dropreason.DHCPRate:            {podevent.FramesDropped, eventIfLasting, harmsIfWithoutAddress, explainDHCPRate},
	dropreason.NeighborRate:        {podevent.FramesDropped, eventIfLasting, noKnownHarm, explainNeighborRate},
	dropreason.NeighborAnswerRate:  {podevent.FramesDropped, eventIfLasting, harmsAlways, explainNeighborAnswerRate},
}

// IsWorthEvent reports whether the pod gets an Event about such drops.
func IsWorthEvent(r dropreason.Reason, areLasting bool) bool {
	urgency := dropRules[r].urgency
	return urgency == eventAtOnce || urgency == eventIfLasting && areLasting
}

// FindingReason returns the reason of the finding, of its Event and of the entry's problem.
func FindingReason(r dropreason.Reason, isVM bool) string {
	switch {
	case !r.IsKnown():
		return podevent.FramesDropped
	case r == dropreason.DHCPServer && isVM:
		return podevent.DHCPServerBlocked
	}
	return dropRules[r].findingReason
}

// DropImpact returns what it means for a workload that frames are dropped.
func DropImpact(d evidence.Drop) finding.Impact {
	if HasFacts(d) && d.Facts.Lasting && dropRules[dropreason.Reason(d.Reason)].harms(d.Facts) {
		return finding.Outage
	}
	return finding.Advice
}
