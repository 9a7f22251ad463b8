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

// JudgeSite says what an observation means.
func JudgeSite(o SiteObservation) SiteJudgement {
	j := judgeReplies(o)
	if o.Reply != outcome.Passed && !j.IsHarmful() && !o.FromNode && !o.IsRouted && o.exceedsDeviceMTU() { // That needs no reply.
		return judgeSmallDevice(o)
	}
	return j
}

func judgeReplies(o SiteObservation) SiteJudgement {
	switch {
	case o.IsReflected:
		return siteUnreachable("the node's own frames come back through its uplink, so its bridge drops the replies to workloads that have just sent a broadcast", Reflection)
	case o.Reply == outcome.Passed:
		return judgeSize(o)
	case o.Witness.IsValid() && !o.needsPeer():
		return siteReachable("neighbor %s answers", o.Witness)
	case o.Witness.IsValid():
		return judgeSilentGateway(o)
	case o.Link == outcome.Failed:
		return siteUnreachable(explainMissingLink(o.Device, o.DeviceMTU))
	case o.HasUplink == outcome.Failed && o.HadUplink:
		return siteUnreachable("the physical bridge has lost its port to the site", NoUplink)
	case o.Reply == outcome.Untested:
		return judgeWithoutPeer(o)
	case o.IsRouted:
		return judgeRoutedSilence(o)
	}
	if j, isLocated := locateLoss(o); isLocated {
		return j
	}
	return judgeSilence(o)
}

func siteReachable(format string, args ...any) SiteJudgement {
	return SiteJudgement{Verdict: sitereport.Reachable, Evidence: fmt.Sprintf(format, args...)}
}

func siteUnreachable(evidence string, causes ...Cause) SiteJudgement {
	return SiteJudgement{Verdict: sitereport.Unreachable, Reason: podevent.SiteUnreachable, Evidence: evidence, Causes: causes}
}

func siteUnknown(evidence string) SiteJudgement {
	return SiteJudgement{Verdict: sitereport.Unknown, Evidence: evidence}
}

func hostSilent(evidence string, causes ...Cause) SiteJudgement {
	return SiteJudgement{Verdict: sitereport.Unknown, Reason: podevent.HostSilent, Evidence: evidence, Causes: causes, IsAdvisory: true}
}

func judgeWithoutPeer(o SiteObservation) SiteJudgement {
	const askedInVain = "a neighbor keeps asking for a workload's address, but doesn't answer its ARP requests"
	switch {
	case o.Caller == outcome.Failed && o.Sent == outcome.Failed:
		return siteUnreachable(askedInVain+", which don't leave the node on their VLAN", BridgeFlow, BridgeVLAN, Stalled)
	case o.Caller == outcome.Failed:
		return siteUnreachable(askedInVain, SwitchPort, MACFilter, Inspection)
	case o.OtherHosts == outcome.Failed:
		return siteUnknown("not checked: there is no gateway, and the neighbors that the node knows don't answer, but may be switched off")
	case !o.Peer.IsValid():
		return siteUnknown("not checked: the node knows no gateway or other host to ask")
	}
	return siteUnknown("not checked: the node has no running workload in whose name it could ask")
}

// judgeSilentGateway handles a gateway that is silent while the node's way to the VLAN works. One that has never answered may be
// a placeholder in the DHCP scope of an isolated network.
func judgeSilentGateway(o SiteObservation) SiteJudgement {
	j := siteReachable("%s, but another host on the VLAN answers", o.silence())
	if !o.Witness.IsValid() {
		j = siteUnknown(o.silence() + ", but a host in another subnet of the VLAN answers")
	}
	j.Reason = podevent.GatewaySilent
	j.IsAdvisory = !o.HasAnswered
	switch {
	case o.Received == outcome.Passed:
		j.Causes = []Cause{BridgeFlow}
	case slices.Contains([]outcome.Result{o.Neighbor, o.OwnMAC, o.OtherMAC, o.Multicast}, outcome.Passed):
		j.Evidence += ", and the gateway answers other senders on the node"
		j.Causes = []Cause{HostFilter, Inspection}
	case o.HasAnswered:
		j.Causes = []Cause{GatewayDown}
	default:
		j.Causes = []Cause{WrongRouter, GatewayDown, HostFilter}
	}
	if o.LacksRoute && o.HasAnswered {
		j.IsAdvisory = true
		j.Evidence += "; the pod has no route through the gateway"
	}
	return j
}

// judgeRoutedSilence allows for policies, which may drop the ICMP that is the only way to ask across a router.
func judgeRoutedSilence(o SiteObservation) SiteJudgement {
	if !o.HasAnswered || o.Neighbor == outcome.Passed || o.Relay != outcome.Failed {
		return siteUnknown(o.silence() + ", but a policy or firewall may be dropping them")
	}
	return siteUnreachable(o.silence()+", and no DHCP server answers either", Tunnel, GatewayUplink, ReturnRoute)
}

// locateLoss follows a request from the workload to the site and back, and stops where it was last seen. It finds nothing if the
// peer may simply be off.
func locateLoss(o SiteObservation) (j SiteJudgement, isLocated bool) {
	lost := func(comparison string, causes ...Cause) (SiteJudgement, bool) {
		return siteUnreachable(o.silence()+comparison, causes...), true
	}
	switch {
	case o.HasUplink == outcome.Failed && o.HasAnswered && o.needsPeer():
		return lost("", NoUplink, GatewayDown) // The gateway may be on the node.
	case o.Sent == outcome.Failed && !o.Retagged:
		return lost(", and they don't leave the node", BridgeFlow, BridgeVLAN, Stalled)
	case o.Retagged && o.OtherMAC == outcome.Passed:
		return lost(", and they leave the node on another VLAN", BridgeVLAN, BridgeFlow)
	case o.Received == outcome.Passed:
		return siteUnreachable(fmt.Sprintf("the replies of %s arrive at the node, but not at the workload", o.peerName()), BridgeFlow, BridgeVLAN, Stalled), true
	case o.Neighbor == outcome.Passed:
		return lost(", although it answers another workload on the node", MACFilter, MACInUse, Inspection)
	case o.OtherMAC == outcome.Passed:
		return lost(", although it answers the node's probes", Inspection, MACFilter, MACInUse)
	case o.Multicast == outcome.Passed:
		return lost(", although a multicast reply comes back", MACFilter)
	case o.OwnMAC == outcome.Passed:
		return lost(", although it answers the uplink's own MAC address", MACFilter)
	case o.Caller == outcome.Failed:
		return lost(", nor does a neighbor that keeps asking for a workload's address", SwitchPort, Inspection, MACFilter)
	}
	return j, false
}

// judgeSilence handles a peer that answers nobody on the node. A MAC filter remains possible if the peer may ignore the
// probes that would reveal one.
func judgeSilence(o SiteObservation) SiteJudgement {
	switch {
	case o.FromNode && o.AnswersSource:
		return judgeSilentTarget(o)
	case !o.HasAnswered:
		return siteUnknown(o.silence() + ", and has never done so")
	case !o.needsPeer():
		return judgeSilentHost(o)
	case o.OtherSubnet == outcome.Passed && o.OtherHosts == outcome.Untested:
		return judgeSilentGateway(o)
	case o.OtherSubnet == outcome.Passed:
		return siteUnreachable(o.silence()+", nor does any known neighbor, but a host in another subnet of the VLAN answers", GatewayDown, Inspection, MACFilter)
	case o.IsProxied:
		return siteUnreachable(o.silence(), GatewayDown, SwitchPath, SwitchPort)
	case o.Sent == outcome.Untested && !o.FromNode:
		return siteUnreachable(o.silence(), SwitchPort, GatewayDown, BridgeFlow)
	case o.AnsweredProbes && o.OwnMAC == outcome.Failed && o.IsQuiet:
		return siteUnreachable(o.silence()+" or from the uplink's own, and no ARP arrives on the VLAN", SwitchPort, GatewayDown)
	}
	return siteUnreachable(o.silence(), SwitchPort, GatewayDown, MACFilter)
}

// judgeSilentHost handles a peer that has stopped answering, and that carries none of the workload's traffic.
func judgeSilentHost(o SiteObservation) SiteJudgement {
	switch {
	case o.OtherSubnet == outcome.Passed:
		return hostSilent(o.silence()+", but a host in another subnet of the VLAN answers", HostDown, Inspection)
	case o.OtherHosts == outcome.Failed && o.IsQuiet:
		return siteUnreachable(o.silence()+", nor does any known neighbor, and no ARP arrives on the VLAN", SwitchPort, SwitchPath, HostDown)
	}
	return hostSilent(o.silence()+", and the node knows no other host that answers", HostDown, SwitchPort)
}

func (o SiteObservation) silence() string {
	switch {
	case o.IsRouted:
		return fmt.Sprintf("the router's next hop, %s, doesn't answer ICMP echo requests", o.Peer)
	case o.Peer == netip.IPv6LinkLocalAllRouters():
		return "no router answers the node's router solicitations"
	case o.Peer.Is6():
		return o.peerName() + " doesn't answer neighbor solicitations"
	case o.FromNode:
		return o.peerName() + " doesn't answer the node's ARP requests"
	case o.IsProxied:
		return o.peerName() + " doesn't answer unicast ARP requests (a switch may be answering the broadcasts for it)"
	}
	return o.peerName() + " doesn't answer ARP requests from a workload's address"
}

// explainMissingLink says why Open vSwitch reports no link for an uplink. It reports the MTU of every device that it has opened,
// even of one that is down.
func explainMissingLink(uplink string, mtu int) (evidence string, cause Cause) {
	if mtu == 0 {
		return "Open vSwitch has not set up uplink " + uplink, UplinkUnusable
	}
	return fmt.Sprintf("uplink %s has no link", uplink), UplinkDown
}
