// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// JudgeLoss returns the evidence and the causes for a question that the source has passed and the target has failed. uplink
// describes the target's way out.
func JudgeLoss(q sitesurvey.Question, uplink Observation) Judgement {
	because := func(evidence string, causes ...finding.Candidate) Judgement {
		return Judgement{Evidence: evidence, Causes: causes}
	}
	switch {
	case q.Kind == sitesurvey.Uplink && q.Size == 0:
		return because(ExplainMissingLink(uplink.Device, uplink.DeviceMTU))
	case q.Kind == sitesurvey.Uplink:
		return because(fmt.Sprintf("packets of %d bytes fit through the uplink there, but only those of up to %d fit through %s", q.Size, uplink.DeviceMTU, uplink.Device), finding.UplinkMTU)
	case q.Kind == sitesurvey.DHCP:
		return because("the DHCP server answers there, but not here", finding.Tunnel, finding.Stalled)
	case q.Size > 0:
		return because(fmt.Sprintf("%s answers packets of %d bytes there, but only smaller ones here", q.Host, q.Size), finding.SwitchMTU)
	}
	return because(fmt.Sprint(q.Host, " answers there, but not here"), finding.SwitchPath, finding.HostFilter)
}

// CausesAtSilentTarget returns why a host that answers the source of a migration may not answer a new MAC address on the
// target's physical bridge. subnet is the guest's.
func CausesAtSilentTarget(o Observation, subnet netip.Prefix) []finding.Candidate {
	located, isLocated := locateLoss(o)
	switch {
	case o.IsReflected, o.Link == outcome.Failed:
		return Judge(o).Causes
	case o.Reply == outcome.Passed && o.FromNode: // It answers on the uplink, but not through the bridge.
		return []finding.Candidate{finding.BridgeVLAN, finding.BridgeFlow}
	case o.Reply == outcome.Passed && o.Peer.Is4() && subnet.Addr().Is4() && !subnet.Contains(o.Peer):
		return []finding.Candidate{finding.OtherSubnet}
	case o.Reply == outcome.Passed:
		return []finding.Candidate{finding.MACFilter, finding.Inspection}
	case o.Responder.IsValid(), o.OtherSubnet == outcome.Passed:
		return []finding.Candidate{finding.SwitchPath, finding.HostFilter}
	case o.HasUplink == outcome.Failed:
		return []finding.Candidate{finding.NoUplink}
	case isLocated:
		return located.Causes
	case o.FromNode && o.Reply == outcome.Failed: // Without a workload, the node doesn't know its rack's subnet.
		return []finding.Candidate{finding.SwitchPort, finding.MACFilter, finding.OtherSubnet}
	case o.Sent == outcome.Passed:
		return []finding.Candidate{finding.SwitchPort, finding.MACFilter}
	}
	return []finding.Candidate{finding.SwitchPort, finding.MACFilter, finding.BridgeFlow}
}

// judgeSilentTarget handles a node to which a guest may migrate without a comparison. Until the guest is there, the node can ask
// only with ARP probes, which a healthy port with ARP inspection drops. DHCP passes such a port.
func judgeSilentTarget(o Observation) Judgement {
	evidence := o.silence() + ", although it has answered on the node that a VM is migrating from"
	switch o.Relay {
	case outcome.Passed:
		return siteUnknown(o.silence() + ", but a DHCP server answers, so the switch may be dropping only ARP probes")
	case outcome.Failed:
		return siteUnreachable(evidence+", and no DHCP server answers here", finding.SwitchPort, finding.MACFilter, finding.SwitchPath)
	}
	return hostSilent(evidence, finding.SwitchPort, finding.MACFilter, finding.Inspection)
}
