// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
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

// withoutRejections leaves out the reports of a NAD's workloads that the NAD is rejected, if an earlier finding says why. That one
// gets their impact.
func withoutRejections(findings []finding.Finding) (rest []finding.Finding) {
	faults := map[string]int{} // the indexes in rest, by NAD
	for _, f := range findings {
		nad := podnet.NADName(f.Subject.Network)
		i, isKnown := faults[nad]
		switch {
		case isKnown && f.Reason == podevent.NetworkUnusable && f.Subject.Kind != finding.Policy && f.IsEvidenceOf(rest[i]):
			if f.Impact == finding.Outage {
				rest[i].Impact = finding.Outage
			}
			continue
		case !isKnown && f.Subject.Kind == finding.Network && f.Reason != podevent.NetworkUnusable:
			faults[nad] = len(rest)
		}
		rest = append(rest, f)
	}
	return rest
}

// localnetOf returns the physical network that a NAD's workloads reach through their own node's bridge, or "".
func (c Cluster) localnetOf(nad string) string {
	conf := c.NADs[nad].Conf
	if conf == nil || conf.DHCP.Relay != nil {
		return ""
	}
	return conf.PhysicalNetworkName
}
