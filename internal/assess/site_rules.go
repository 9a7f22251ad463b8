// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// GivenWorkingNode returns the judgement on a silent peer, once it is known that the peer answers another node.
func (j SiteJudgement) GivenWorkingNode(node string) SiteJudgement {
	isGateway := func(c Cause) bool { return c.Name == GatewayDown.Name }
	switch {
	case j.Verdict == sitereport.Unknown:
		j = SiteJudgement{sitereport.Unreachable, podevent.SiteUnreachable, j.Evidence, []Cause{SwitchPort, MACFilter}}
	case j.Verdict == sitereport.Unreachable && slices.ContainsFunc(j.Causes, isGateway):
		j.Causes = slices.DeleteFunc(slices.Clone(j.Causes), isGateway)
	default:
		return j
	}
	j.Evidence += ", although it answers on node " + node
	return j
}

// GivenLargerPacketsOn returns the judgement on a peer that answers only small packets, once it is known that it answers larger
// ones on another node.
func (j SiteJudgement) GivenLargerPacketsOn(node string) SiteJudgement {
	if !slices.ContainsFunc(j.Causes, func(c Cause) bool { return c.Name == SwitchMTU.Name }) {
		return j
	}
	return SiteJudgement{sitereport.Unreachable, j.Reason, j.Evidence + "; it answers larger ones on node " + node, []Cause{SwitchMTU}}
}

// JudgeSite says what an observation means.
func JudgeSite(o SiteObservation) SiteJudgement {
	switch {
	case o.Reply == outcome.Passed:
		return judgeSize(o)
	case o.Witness.IsValid() && !o.Peer.IsValid():
		return SiteJudgement{Verdict: sitereport.Reachable, Evidence: fmt.Sprint(o.Witness, " answers")}
	case o.Witness.IsValid():
		return SiteJudgement{sitereport.Reachable, podevent.GatewaySilent, o.silence() + ", but another host on the VLAN answers", []Cause{GatewayDown}}
	case o.Link == outcome.Failed:
		return SiteJudgement{sitereport.Unreachable, podevent.SiteUnreachable, fmt.Sprintf("uplink %s has no link", o.Device), []Cause{UplinkDown}}
	case o.Reply == outcome.Untested && !o.Peer.IsValid():
		return SiteJudgement{Verdict: sitereport.Unknown, Evidence: "not checked: the node knows no gateway or other host to ask"}
	case o.Reply == outcome.Untested:
		return SiteJudgement{Verdict: sitereport.Unknown, Evidence: "not checked: the node has no running workload in whose name it could ask"}
	case o.IsRouted:
		return judgeRoutedSilence(o)
	}
	return judgeSilence(o)
}

// CausesAtSilentTarget returns why a host that answers the source of a migration may not answer a new MAC address on the
// target's physical bridge. subnet is the guest's.
func CausesAtSilentTarget(o SiteObservation, subnet netip.Prefix) []Cause {
	o.HasAnswered = true
	j := JudgeSite(o)
	causes := slices.DeleteFunc(j.Causes, func(c Cause) bool { return c == GatewayDown })
	switch {
	case o.Reply == outcome.Passed && o.FromNode: // It answers on the uplink, but not through the bridge.
		return []Cause{BridgeVLAN, BridgeFlow}
	case o.Reply == outcome.Passed && o.Peer.Is4() && subnet.Addr().Is4() && !subnet.Contains(o.Peer):
		return []Cause{OtherSubnet}
	case o.Reply == outcome.Passed:
		return []Cause{MACFilter}
	case o.Witness.IsValid(): // The VLAN is there, and no known cause singles out one host.
		return nil
	case j.Verdict != sitereport.Unreachable:
		return []Cause{SwitchPort, MACFilter, BridgeFlow}
	case o.FromNode && slices.Contains(causes, SwitchPort) && len(causes) < 3: // Without a workload, the node doesn't know its rack's subnet.
		return append(causes, OtherSubnet)
	}
	return causes
}

func judgeSize(o SiteObservation) SiteJudgement {
	if o.Passes >= o.MTU && o.Passes > 0 && o.LosesPings {
		return SiteJudgement{Verdict: sitereport.Reachable, Evidence: fmt.Sprintf("%s answers ARP requests of %d bytes, but no ping, so the way back is not checked", o.Peer, o.MTU)}
	}
	if o.Passes >= o.MTU && o.Passes > 0 {
		return SiteJudgement{Verdict: sitereport.Reachable, Evidence: fmt.Sprintf("%s answers packets of %d bytes", o.Peer, o.MTU)}
	}
	j := SiteJudgement{Verdict: sitereport.Unreachable, Reason: podevent.LargePacketsLost}
	switch {
	case o.Witness.IsValid():
		j.Verdict = sitereport.Reachable
		j.Evidence = fmt.Sprintf("%s answers only packets of up to %d bytes, but another host on the VLAN answers those of %d", o.Peer, o.Passes, o.MTU)
		j.Causes = []Cause{GatewayMTU}
	case o.DeviceMTU > 0 && o.DeviceMTU < o.MTU:
		j.Evidence = fmt.Sprintf("the MTU is %d, but only packets of up to %d bytes fit through %s", o.MTU, o.DeviceMTU, o.Device)
		j.Causes = []Cause{UplinkMTU}
	case o.Passes == 0:
		return SiteJudgement{Verdict: sitereport.Reachable, Evidence: fmt.Sprint(o.Peer, " answers; the MTU is not checked, since it ignores large probes")}
	default:
		return judgeSmallPeer(o)
	}
	return j
}

// judgeSmallPeer handles a peer that answers only smaller packets than the MTU. That is a fact about one host, unless something
// else shows that the workloads lose packets.
func judgeSmallPeer(o SiteObservation) SiteJudgement {
	evidence := fmt.Sprintf("the MTU is %d, but %s answers only packets of up to %d bytes", o.MTU, o.Peer, o.Passes)
	j := SiteJudgement{sitereport.Unreachable, podevent.LargePacketsLost, evidence, []Cause{SwitchMTU, GatewayMTU}}
	switch {
	case o.IsRouted: // All traffic with the site goes through the peer.
	case o.PassedBefore > o.Passes:
		j.Evidence += ", although it has answered larger ones before"
	case o.IsLimitShared:
		j.Evidence += ", and so does another host"
	default:
		j.Verdict = sitereport.Reachable
		j.Causes = []Cause{GatewayMTU, SwitchMTU}
	}
	return j
}

// judgeRoutedSilence allows for policies, which may drop the ICMP that is the only way to ask across a router.
func judgeRoutedSilence(o SiteObservation) SiteJudgement {
	if !o.HasAnswered || o.Neighbor == outcome.Passed || o.Relay != outcome.Failed {
		return SiteJudgement{Verdict: sitereport.Unknown, Evidence: o.silence() + ", but a policy or firewall may be dropping them"}
	}
	return SiteJudgement{sitereport.Unreachable, podevent.SiteUnreachable, o.silence() + ", and no DHCP server answers either", []Cause{Tunnel, GatewayUplink, ReturnRoute}}
}

// judgeSilence follows a request from the workload to the site and back, and stops where it was last seen.
func judgeSilence(o SiteObservation) SiteJudgement {
	lost := func(comparison string, causes ...Cause) SiteJudgement {
		return SiteJudgement{sitereport.Unreachable, podevent.SiteUnreachable, o.silence() + comparison, causes}
	}
	switch {
	case o.HasUplink == outcome.Failed && o.HasAnswered:
		return lost("", NoUplink, GatewayDown) // the gateway may be on the node
	case o.Sent == outcome.Failed && !o.Retagged:
		return lost(", and they don't leave the node", BridgeFlow, BridgeVLAN, Stalled)
	case o.Retagged && o.OtherMAC == outcome.Passed:
		return lost(", and they leave the node on another VLAN", BridgeVLAN, BridgeFlow)
	case o.Received == outcome.Passed:
		return SiteJudgement{sitereport.Unreachable, podevent.SiteUnreachable, fmt.Sprintf("the replies of %s arrive at the node, but not at the workload", o.Peer), []Cause{BridgeFlow, BridgeVLAN, Stalled}}
	case o.Neighbor == outcome.Passed:
		return lost(", although it answers another workload on the node", MACFilter, MACInUse, Inspection)
	case o.OtherMAC == outcome.Passed:
		return lost(", although it answers the node's probes", Inspection, MACFilter, MACInUse)
	case o.Multicast == outcome.Passed:
		return lost(", although a multicast reply comes back", MACFilter)
	case o.OwnMAC == outcome.Passed:
		return lost(", although it answers the uplink's own MAC address", MACFilter)
	case !o.HasAnswered:
		return SiteJudgement{Verdict: sitereport.Unknown, Evidence: o.silence() + ", and has never done so"}
	case o.Sent == outcome.Untested && !o.FromNode:
		return lost("", SwitchPort, GatewayDown, BridgeFlow)
	}
	return lost("", SwitchPort, GatewayDown, MACFilter) // the gateway may ignore the probes that would reveal a filter
}

func (o SiteObservation) silence() string {
	switch {
	case o.IsRouted:
		return fmt.Sprintf("the router's next hop, %s, doesn't answer ICMP echo requests", o.Peer)
	case o.Peer == netip.IPv6LinkLocalAllRouters():
		return "no router answers the node's router solicitations"
	case o.Peer.Is6():
		return fmt.Sprint(o.Peer, " doesn't answer neighbor solicitations")
	case o.FromNode:
		return fmt.Sprint(o.Peer, " doesn't answer the node's ARP requests")
	}
	return fmt.Sprint(o.Peer, " doesn't answer ARP requests from a workload's address")
}

// IsMeasured reports whether the problems with a reason come from the node's probes.
func IsMeasured(reason string) bool {
	return slices.Contains([]string{podevent.SiteUnreachable, podevent.LargePacketsLost, podevent.GatewaySilent, podevent.DuplicateAddress}, reason)
}
