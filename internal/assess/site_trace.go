// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ReachabilityOf returns a node's answer to trace. isOwn says that the probes went through the attachment's own port.
func ReachabilityOf(o SiteObservation, isOwn bool) *Reachability {
	j := JudgeSite(o)
	return &Reachability{
		Verdict: string(j.Verdict), Reason: j.Reason, Evidence: j.Evidence, Causes: j.Causes, Harmful: j.IsHarmful(), Isolated: o.Neighbor == outcome.Passed,
		Peer: o.Peer, PeerRole: o.PeerRole, Passes: o.Passes, LosesPings: o.LosesPings, IsOwn: isOwn, IsGuestSilent: o.IsGuestSilent,
		Silent: o.Reply == outcome.Failed, SilentSince: o.SilentSince, HearsNothing: o.IsQuiet && o.OwnMAC == outcome.Failed,
	}
}

// measured returns the node's judgement, narrowed down by the trace's other facts. It is the zero value if there is none.
func (a *attachment) measured() (j SiteJudgement) {
	if a.Node == nil || a.Node.Reachability == nil {
		return j
	}
	r := a.Node.Reachability
	j = SiteJudgement{Verdict: sitereport.Verdict(r.Verdict), Reason: r.Reason, Evidence: r.Evidence, Causes: r.Causes, IsOwn: r.Isolated && r.IsOwn}
	j.IsAdvisory = j.Verdict != sitereport.Unreachable && !r.Harmful // Older daemons send only the verdict.
	if !r.Silent {
		return j.givenLargerPacketsOn(a.WorkingNode)
	}
	hasDHCP := len(a.Node.Servers.Servers) > 0
	mayDropOnlyProbes := hasDHCP && !r.IsOwn && j.Verdict == sitereport.Unknown
	if a.WorkingNode != "" && !mayDropOnlyProbes {
		j = j.givenWorkingNode(a.WorkingNode, r.HearsNothing && !hasDHCP)
	}
	if a.silentNodes > 0 && j.mayBe(GatewayDown) {
		j = j.givenSilentNodes(a.silentNodes)
	}
	if hasDHCP {
		j = j.givenDHCPReply()
		if a.Overlay == nil {
			j = j.givenOffers(offersOf(a.Node.Servers.Servers), r.Peer)
		}
	}
	if !hasDHCP && a.WorkingNode == "" {
		j = a.givenEdit(j)
	}
	j.Since = r.SilentSince
	return j
}

// givenWorkingNode returns the judgement on a silent peer, once it is known that the peer answers another node's probes. If this
// node then hears nothing, not even for its uplink's own MAC address, no MAC filter explains that.
func (j SiteJudgement) givenWorkingNode(node string, hearsNothing bool) SiteJudgement {
	switch {
	case j.Reason == podevent.GatewaySilent && j.mayBe(GatewayDown):
		j.Causes = []Cause{SwitchPath, HostFilter}
	case j.mayBe(Tunnel):
		j.Causes = []Cause{Tunnel}
	case j.Verdict == sitereport.Unknown:
		j = siteUnreachable(j.Evidence, SwitchPort, MACFilter)
	case j.mayBe(GatewayDown), j.mayBe(HostDown):
		j = j.without(GatewayDown).without(HostDown)
	default:
		return j
	}
	j.Evidence += ", although it answers on node " + node
	if hearsNothing && j.mayBe(SwitchPort) {
		return j.without(MACFilter)
	}
	return j
}

// givenDHCPReply returns the judgement on a silent peer, once a DHCP server has shown that the switch port has the VLAN.
func (j SiteJudgement) givenDHCPReply() SiteJudgement {
	if !j.mayBe(SwitchPort) {
		return j
	}
	j = j.without(SwitchPort).without(Inspection)
	j.Causes = append(j.Causes, Inspection)
	j.Evidence += "; a DHCP server answers the node"
	return j
}

// givenOffers returns the judgement on a silent gateway, once it is known which subnets are on offer. A VLAN can have several.
func (j SiteJudgement) givenOffers(offers []Server, gateway netip.Addr) SiteJudgement {
	hasGateway := func(s Server) bool { return s.Offer.Contains(gateway) || s.Gateway == gateway }
	if len(offers) == 0 || !gateway.Is4() || j.Reason != podevent.SiteUnreachable || !j.mayBe(GatewayDown) || slices.ContainsFunc(offers, hasGateway) {
		return j
	}
	j.Evidence += "; " + describeOffers(offers)
	j.Causes = []Cause{renumbered, GatewayDown}
	return j
}

// givenLargerPacketsOn returns the judgement on a peer that answers only small packets, once it is known that it answers larger
// ones on another node. node is "" if there is none.
func (j SiteJudgement) givenLargerPacketsOn(node string) SiteJudgement {
	if node == "" || !j.mayBe(SwitchMTU) {
		return j
	}
	return largePacketsLost(j.Evidence+"; it answers larger ones on node "+node, SwitchMTU)
}

// mayBe compares names, because another version of the daemon may have other texts.
func (j SiteJudgement) mayBe(cause Cause) bool {
	return slices.ContainsFunc(j.Causes, func(c Cause) bool { return c.Name == cause.Name })
}

func (j SiteJudgement) without(cause Cause) SiteJudgement {
	j.Causes = slices.DeleteFunc(slices.Clone(j.Causes), func(c Cause) bool { return c.Name == cause.Name })
	return j
}
