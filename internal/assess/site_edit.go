// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
)

func describeEdit(from *uplink.Settings) string {
	return "an edit has moved the network's running workloads here from " + segment(from.PhysicalNetwork, from.VLAN)
}

func wrongEdit(from *uplink.Settings) Cause {
	return Cause{"wrong-vlan", "the edited network doesn't match the site's VLANs",
		"if the fault began with the edit, change the network back to " + segment(from.PhysicalNetwork, from.VLAN) + ", or make the same change at the site"}
}

// givenEdit returns the judgement on a silent peer, if the network was moved to a VLAN on which nothing is known to work. The edit
// may be long ago, so it is the only cause only if the peer's subnet is still offered on the former VLAN.
func (a *attachment) givenEdit(j SiteJudgement) SiteJudgement {
	from := a.Node.MovedFrom
	if from == nil || a.Overlay != nil || !j.mayBe(SwitchPort) && !j.mayBe(GatewayDown) && !j.mayBe(HostDown) {
		return j
	}
	j.Evidence += "; " + describeEdit(from)
	offersSubnet := func(s Server) bool { return s.Offer.Contains(a.Node.Reachability.Peer) }
	if from.PhysicalNetwork == a.PhysicalNetwork && slices.ContainsFunc(a.Node.Elsewhere[from.VLAN].Servers, offersSubnet) {
		j.Evidence += ", where a DHCP server still offers their subnet"
		j.Causes = nil
	}
	j.Causes = append([]Cause{wrongEdit(from)}, j.Causes[:min(len(j.Causes), 2)]...)
	return j
}
