// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

func describeEdit(from *uplink.Settings) string {
	return "an edit has moved the network's running workloads here from " + evidence.SegmentName(from.PhysicalNetwork, from.VLAN)
}

func wrongEdit(from *uplink.Settings) finding.Candidate {
	return finding.Candidate{Name: "wrong-vlan", Text: "the edited network doesn't match the VLANs of your switches",
		Remedy: "if the fault began with the edit, change the network back to " + evidence.SegmentName(from.PhysicalNetwork, from.VLAN) + ", or make the same change on your switches"}
}

// givenEdit returns the judgement on a silent peer, if the network was moved to a VLAN on which nothing is known to work. The edit
// may be long ago, so it is the only cause only if the peer's subnet is still offered on the former VLAN.
func (a *attachment) givenEdit(j siterules.Judgement) siterules.Judgement {
	from := a.Node.MovedFrom
	if from == nil || a.Overlay != nil || !j.MayBe(finding.SwitchPort) && !j.MayBe(finding.GatewayDown) && !j.MayBe(finding.HostDown) {
		return j
	}
	j.Evidence += "; " + describeEdit(from)
	offersSubnet := func(s evidence.Server) bool { return s.Offer.Contains(a.Node.Reachability.Peer) }
	if from.PhysicalNetwork == a.PhysicalNetwork && slices.ContainsFunc(a.Node.Elsewhere[from.VLAN].Servers, offersSubnet) {
		j.Evidence += ", where a DHCP server still offers their subnet"
		j.Causes = nil
	}
	j.Causes = append([]finding.Candidate{wrongEdit(from)}, j.Causes[:min(len(j.Causes), 2)]...)
	return j
}

// measured returns the node's judgement, narrowed down by the trace's other facts. It is the zero value if there is none.
func (a *attachment) measured() (j siterules.Judgement) {
	if a.Node == nil || a.Node.Reachability == nil {
		return j
	}
	r := a.Node.Reachability
	j = siterules.Judgement{Verdict: sitereport.Verdict(r.Verdict), Reason: r.Reason, Evidence: r.Evidence, Causes: r.Causes, IsOwn: r.Isolated && r.IsOwn}
	j.IsAdvisory = j.Verdict != sitereport.Unreachable && !r.Harmful // Older daemons send only the verdict.
	if !r.Silent {
		return j.GivenLargerPacketsOn(a.WorkingNode)
	}
	hasDHCP := len(a.Node.Servers.Servers) > 0
	mayDropOnlyProbes := hasDHCP && !r.IsOwn && j.Verdict == sitereport.Unknown
	if a.WorkingNode != "" && !mayDropOnlyProbes {
		j = j.GivenWorkingNode(a.WorkingNode, r.HearsNothing && !hasDHCP)
	}
	if a.silentNodes > 0 && j.MayBe(finding.GatewayDown) {
		j = j.GivenSilentNodes(a.silentNodes)
	}
	if hasDHCP {
		j = j.GivenDHCPReply()
		if a.Overlay == nil {
			j = j.GivenOffers(offersOf(a.Node.Servers.Servers), r.Peer)
		}
	}
	if !hasDHCP && a.WorkingNode == "" {
		j = a.givenEdit(j)
	}
	j.Since = r.SilentSince
	return j
}
