// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
)

// JudgeLoss returns the evidence and the causes for a question that the source has passed and the target has failed. uplink
// describes the target's way out.
func JudgeLoss(q sitesurvey.Question, uplink SiteObservation) SiteJudgement {
	because := func(evidence string, causes ...Cause) SiteJudgement {
		return SiteJudgement{Evidence: evidence, Causes: causes}
	}
	switch {
	case q.Kind == sitesurvey.Uplink && q.Size == 0:
		return because(explainMissingLink(uplink.Device, uplink.DeviceMTU))
	case q.Kind == sitesurvey.Uplink:
		return because(fmt.Sprintf("packets of %d bytes fit through the uplink there, but only those of up to %d fit through %s", q.Size, uplink.DeviceMTU, uplink.Device), UplinkMTU)
	case q.Kind == sitesurvey.DHCP:
		return because("the DHCP server answers there, but not here", Tunnel, Stalled)
	case q.Size > 0:
		return because(fmt.Sprintf("%s answers packets of %d bytes there, but only smaller ones here", q.Host, q.Size), SwitchMTU)
	}
	return because(fmt.Sprint(q.Host, " answers there, but not here"), SwitchPath, HostFilter)
}

// CausesAtSilentTarget returns why a host that answers the source of a migration may not answer a new MAC address on the
// target's physical bridge. subnet is the guest's.
func CausesAtSilentTarget(o SiteObservation, subnet netip.Prefix) []Cause {
	located, isLocated := locateLoss(o)
	switch {
	case o.IsReflected, o.Link == outcome.Failed:
		return JudgeSite(o).Causes
	case o.Reply == outcome.Passed && o.FromNode: // It answers on the uplink, but not through the bridge.
		return []Cause{BridgeVLAN, BridgeFlow}
	case o.Reply == outcome.Passed && o.Peer.Is4() && subnet.Addr().Is4() && !subnet.Contains(o.Peer):
		return []Cause{OtherSubnet}
	case o.Reply == outcome.Passed:
		return []Cause{MACFilter, Inspection}
	case o.Witness.IsValid(), o.OtherSubnet == outcome.Passed:
		return []Cause{SwitchPath, HostFilter}
	case o.HasUplink == outcome.Failed:
		return []Cause{NoUplink}
	case isLocated:
		return located.Causes
	case o.FromNode && o.Reply == outcome.Failed: // Without a workload, the node doesn't know its rack's subnet.
		return []Cause{SwitchPort, MACFilter, OtherSubnet}
	case o.Sent == outcome.Passed:
		return []Cause{SwitchPort, MACFilter}
	}
	return []Cause{SwitchPort, MACFilter, BridgeFlow}
}

// judgeSilentTarget handles a node to which a guest may migrate without a comparison. Until the guest is there, the node can ask
// only with ARP probes, which a healthy port with ARP inspection drops. DHCP passes such a port.
func judgeSilentTarget(o SiteObservation) SiteJudgement {
	evidence := o.silence() + ", although it has answered on the node that a VM is migrating from"
	switch o.Relay {
	case outcome.Passed:
		return siteUnknown(o.silence() + ", but a DHCP server answers, so the switch may be dropping only ARP probes")
	case outcome.Failed:
		return siteUnreachable(evidence+", and no DHCP server answers here", SwitchPort, MACFilter, SwitchPath)
	}
	return hostSilent(evidence, SwitchPort, MACFilter, Inspection)
}
