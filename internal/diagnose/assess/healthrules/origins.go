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
	type place struct{ nad, physicalNetwork, node string }
	cutOff := map[place]finding.Finding{}
	for _, a := range c.Attachments {
		for _, f := range finding.WithoutConsequences(a.Findings) {
			if f.Subject.Kind == finding.Segment && assess.CutsOff(f) {
				cutOff[place{nad: a.NAD, node: a.Node}] = f
			}
			if f.Subject.Kind == finding.Segment && f.CutsOffBridge() && c.localnetOf(a.NAD) != "" {
				cutOff[place{physicalNetwork: c.localnetOf(a.NAD), node: a.Node}] = f
			}
		}
	}
	for _, a := range c.Attachments {
		shared := []finding.Finding{cutOff[place{nad: a.NAD, node: a.Node}], cutOff[place{physicalNetwork: c.localnetOf(a.NAD), node: a.Node}]}
		origins = append(origins, slices.DeleteFunc(finding.WithoutConsequences(a.Findings), func(f finding.Finding) bool {
			_, isConsequence := f.Origin(shared)
			return isConsequence
		})...)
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
