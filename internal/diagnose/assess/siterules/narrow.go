// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ReachabilityOf returns a node's answer to trace. isOwn says that the probes went through the attachment's own port.
func ReachabilityOf(o Observation, isOwn bool) *evidence.Reachability {
	j := Judge(o)
	return &evidence.Reachability{
		Verdict: string(j.Verdict), Reason: j.Reason, Evidence: j.Evidence, Causes: j.Causes, Harmful: j.IsHarmful(), Isolated: o.Neighbor == outcome.Passed,
		Peer: o.Peer, PeerRole: o.PeerRole, Passes: o.Passes, LosesPings: o.LosesPings, IsOwn: isOwn, IsGuestSilent: o.IsGuestSilent,
		Silent: o.Reply == outcome.Failed, SilentSince: o.SilentSince, HearsNothing: o.IsQuiet && o.OwnMAC == outcome.Failed,
	}
}

// GivenWorkingNode returns the judgement on a silent peer, once it is known that the peer answers another node's probes. If this
// node then hears nothing, not even for its uplink's own MAC address, no MAC filter explains that.
func (j Judgement) GivenWorkingNode(node string, hearsNothing bool) Judgement {
	switch {
	case j.Reason == podevent.GatewaySilent && j.MayBe(finding.GatewayDown):
		j.Causes = []finding.Candidate{finding.SwitchPath, finding.HostFilter}
	case j.MayBe(finding.Tunnel):
		j.Causes = []finding.Candidate{finding.Tunnel}
		j.Evidence += "; the next hop answers on node " + node
		return j
	case j.Verdict == sitereport.Unknown:
		j = siteUnreachable(j.Evidence, finding.SwitchPort, finding.MACFilter)
	case j.MayBe(finding.GatewayDown), j.MayBe(finding.HostDown):
		j = j.without(finding.GatewayDown).without(finding.HostDown)
	default:
		return j
	}
	j.Evidence += ", although it answers on node " + node
	if hearsNothing && j.MayBe(finding.SwitchPort) {
		return j.without(finding.MACFilter)
	}
	return j
}

// GivenDHCPReply returns the judgement on a silent peer, once a DHCP server has shown that the switch port has the VLAN.
func (j Judgement) GivenDHCPReply() Judgement {
	if !j.MayBe(finding.SwitchPort) {
		return j
	}
	j = j.without(finding.SwitchPort).without(finding.Inspection)
	j.Causes = append(j.Causes, finding.Inspection)
	j.Evidence += "; a DHCP server answers the node"
	return j
}

// GivenOffers returns the judgement on a silent gateway, once it is known which subnets are on offer. A VLAN can have several.
func (j Judgement) GivenOffers(offers []evidence.Server, gateway netip.Addr) Judgement {
	hasGateway := func(s evidence.Server) bool { return s.Offer.Contains(gateway) || s.Gateway == gateway }
	if len(offers) == 0 || !gateway.Is4() || j.Reason != podevent.SiteUnreachable || !j.MayBe(finding.GatewayDown) || slices.ContainsFunc(offers, hasGateway) {
		return j
	}
	j.Evidence += "; " + evidence.DescribeOffers(offers)
	j.Causes = []finding.Candidate{finding.Renumbered, finding.GatewayDown}
	return j
}

// GivenLargerPacketsOn returns the judgement on a peer that answers only small packets, once it is known that it answers larger
// ones on another node. node is "" if there is none.
func (j Judgement) GivenLargerPacketsOn(node string) Judgement {
	if node == "" || !j.MayBe(finding.SwitchMTU) {
		return j
	}
	return largePacketsLost(j.Evidence+"; it answers larger ones on node "+node, finding.SwitchMTU)
}

// MayBe compares names, because another version of the daemon may have other texts.
func (j Judgement) MayBe(cause finding.Candidate) bool {
	return slices.ContainsFunc(j.Causes, func(c finding.Candidate) bool { return c.Name == cause.Name })
}

func (j Judgement) without(cause finding.Candidate) Judgement {
	j.Causes = slices.DeleteFunc(slices.Clone(j.Causes), func(c finding.Candidate) bool { return c.Name == cause.Name })
	return j
}
