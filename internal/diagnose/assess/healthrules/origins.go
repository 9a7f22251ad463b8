// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// origins returns the attachments' findings without consequences. A workload that can't start has measured nothing, so a
// neighbor's finding that their node is cut off counts for it too. If their bridge is cut off, the neighbor may be on any VLAN.
func (c Cluster) origins() (origins []finding.Finding) {
	type place struct{ network, node string }
	cutOff := map[place][]finding.Finding{}       // by NAD
	bridgeFaults := map[place][]finding.Finding{} // by physical network
	for _, a := range c.Attachments {
		for _, f := range a.Findings {
			if f.Subject.Kind != finding.Segment || !assess.CutsOff(f) {
				continue
			}
			cutOff[place{a.NAD, a.Node}] = []finding.Finding{f}
			bridge := place{c.localnetOf(a.NAD), a.Node}
			isKnown := slices.ContainsFunc(bridgeFaults[bridge], func(known finding.Finding) bool { return known.Reason == f.Reason })
			if bridge.network != "" && f.CutsOffBridge() && !isKnown {
				bridgeFaults[bridge] = append(bridgeFaults[bridge], f)
			}
		}
	}
	for _, a := range c.Attachments {
		shared := cutOff[place{a.NAD, a.Node}]
		own := slices.DeleteFunc(slices.Clone(a.Findings), func(f finding.Finding) bool {
			return len(shared) > 0 && f.Reason == shared[0].Reason && f.Subject.Kind == finding.Workload
		})
		all := slices.DeleteFunc(slices.Concat(own, shared), func(f finding.Finding) bool {
			_, isConsequence := f.Origin(bridgeFaults[place{c.localnetOf(a.NAD), a.Node}])
			row := finding.RowOf(f.Reason)
			return isConsequence && (row.Subject == finding.Segment || row.Place == finding.PlaceLease)
		})
		origins = append(origins, finding.WithoutConsequences(all)...)
	}
	return origins
}

// localnetOf returns the physical network that a NAD's workloads reach through their own node's bridge, or "".
func (c Cluster) localnetOf(nad string) string {
	conf := c.NADs[nad].Conf
	if conf == nil || conf.DHCP.Relay != nil {
		return ""
	}
	return conf.PhysicalNetworkName
}
