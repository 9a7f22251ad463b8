// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package siterules says what the replies to a node's probes mean, and which faults between the node and the site remain possible.
package siterules

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Judge says what an observation means.
func Judge(o Observation) Judgement {
	j := judgeReplies(o)
	if o.Reply != outcome.Passed && !j.IsHarmful() && !o.FromNode && !o.IsRouted && o.exceedsDeviceMTU() { // That needs no reply.
		return judgeSmallDevice(o)
	}
	return j
}

func judgeReplies(o Observation) Judgement {
	switch {
	case o.IsReflected:
		return siteUnreachable("the node's own frames come back through its uplink, so its bridge drops the replies to workloads that have just sent a broadcast", finding.Reflection)
	case o.Reply == outcome.Passed:
		return judgeSize(o)
	case o.Witness.IsValid() && !o.needsPeer():
		return siteReachable("neighbor %s answers", o.Witness)
	case o.Witness.IsValid():
		return judgeSilentGateway(o)
	case o.Link == outcome.Failed:
		return siteUnreachable(ExplainMissingLink(o.Device, o.DeviceMTU))
	case o.HasUplink == outcome.Failed && o.HadUplink:
		return siteUnreachable("the physical bridge has lost its port to the physical network", finding.NoUplink)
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

func siteReachable(format string, args ...any) Judgement {
	return Judgement{Verdict: sitereport.Reachable, Evidence: fmt.Sprintf(format, args...)}
}

func siteUnreachable(evidence string, causes ...finding.Candidate) Judgement {
	return Judgement{Verdict: sitereport.Unreachable, Reason: podevent.SiteUnreachable, Evidence: evidence, Causes: causes}
}

func siteUnknown(evidence string) Judgement {
	return Judgement{Verdict: sitereport.Unknown, Evidence: evidence}
}

func hostSilent(evidence string, causes ...finding.Candidate) Judgement {
	return Judgement{Verdict: sitereport.Unknown, Reason: podevent.HostSilent, Evidence: evidence, Causes: causes, IsAdvisory: true}
}

func judgeWithoutPeer(o Observation) Judgement {
	const askedInVain = "a neighbor has kept asking for a workload's address, but doesn't answer its ARP requests"
	switch {
	case o.Caller == outcome.Failed && o.Sent == outcome.Failed:
		return siteUnreachable(askedInVain+", which don't leave the node on their VLAN", finding.BridgeFlow, finding.BridgeVLAN, finding.Stalled)
	case o.Caller == outcome.Failed:
		return siteUnreachable(askedInVain, finding.SwitchPort, finding.MACFilter, finding.Inspection)
	case o.OtherHosts == outcome.Failed:
		return siteUnknown("not checked: there is no gateway, and the neighbors that the node knows don't answer, but may be switched off")
	case !o.Peer.IsValid():
		return siteUnknown("not checked: the node knows no gateway or other host to ask")
	}
	return siteUnknown("not checked: the node has no running workload in whose name it could ask")
}

// judgeSilentGateway handles a gateway that is silent while the node's way to the VLAN works. One that has never answered may be
// a placeholder in the DHCP scope of an isolated network.
func judgeSilentGateway(o Observation) Judgement {
	j := siteReachable("%s, but another host on the VLAN answers", o.silence())
	if !o.Witness.IsValid() {
		j = siteUnknown(o.silence() + ", but a host in another subnet of the VLAN answers")
	}
	j.Reason = podevent.GatewaySilent
	j.IsAdvisory = !o.HasAnswered
	switch {
	case o.Received == outcome.Passed:
		j.Causes = []finding.Candidate{finding.BridgeFlow}
	case slices.Contains([]outcome.Result{o.Neighbor, o.OwnMAC, o.OtherMAC, o.Multicast}, outcome.Passed):
		j.Evidence += ", and the gateway answers other senders on the node"
		j.Causes = []finding.Candidate{finding.HostFilter, finding.Inspection}
	case o.HasAnswered:
		j.Causes = []finding.Candidate{finding.GatewayDown}
	default:
		j.Causes = []finding.Candidate{finding.WrongRouter, finding.GatewayDown, finding.HostFilter}
	}
	if o.LacksRoute && o.HasAnswered {
		j.IsAdvisory = true
		j.Evidence += "; the pod has no route through the gateway"
	}
	return j
}

// judgeRoutedSilence allows for policies, which may drop the ICMP that is the only way to ask across a router.
func judgeRoutedSilence(o Observation) Judgement {
	if !o.HasAnswered || o.Neighbor == outcome.Passed || o.Relay != outcome.Failed {
		return siteUnknown(o.silence() + ", but a policy or firewall may be dropping them")
	}
	return siteUnreachable(o.silence()+", and no DHCP server answers either", finding.Tunnel, finding.GatewayUplink, finding.ReturnRoute)
}

// locateLoss follows a request from the workload to the site and back, and stops where it was last seen. It finds nothing if the
// peer may simply be off.
func locateLoss(o Observation) (j Judgement, isLocated bool) {
	lost := func(comparison string, causes ...finding.Candidate) (Judgement, bool) {
		return siteUnreachable(o.silence()+comparison, causes...), true
	}
	switch {
	case o.HasUplink == outcome.Failed && o.HasAnswered && o.needsPeer():
		return lost("", finding.NoUplink, finding.GatewayDown) // The gateway may be on the node.
	case o.Sent == outcome.Failed && !o.Retagged:
		return lost(", and they don't leave the node", finding.BridgeFlow, finding.BridgeVLAN, finding.Stalled)
	case o.Retagged && o.OtherMAC == outcome.Passed:
		return lost(", and they leave the node on another VLAN", finding.BridgeVLAN, finding.BridgeFlow)
	case o.Received == outcome.Passed:
		return siteUnreachable(fmt.Sprintf("the replies of %s arrive at the node, but not at the workload", o.peerName()), finding.BridgeFlow, finding.BridgeVLAN, finding.Stalled), true
	case o.Neighbor == outcome.Passed:
		return lost(", although it answers another workload on the node", finding.MACFilter, finding.MACInUse, finding.Inspection)
	case o.OtherMAC == outcome.Passed:
		return lost(", although it answers the node's probes", finding.Inspection, finding.MACFilter, finding.MACInUse)
	case o.Multicast == outcome.Passed:
		return lost(", although a multicast reply comes back", finding.MACFilter)
	case o.OwnMAC == outcome.Passed:
		return lost(", although it answers the uplink's own MAC address", finding.MACFilter)
	case o.Caller == outcome.Failed:
		return lost(", nor does a neighbor that has kept asking for a workload's address", finding.SwitchPort, finding.Inspection, finding.MACFilter)
	}
	return j, false
}

// judgeSilence handles a peer that answers nobody on the node. A MAC filter remains possible if the peer may ignore the
// probes that would reveal one.
func judgeSilence(o Observation) Judgement {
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
		return siteUnreachable(o.silence()+", nor does any known neighbor, but a host in another subnet of the VLAN answers", finding.GatewayDown, finding.Inspection, finding.MACFilter)
	case o.IsProxied:
		return siteUnreachable(o.silence(), finding.GatewayDown, finding.SwitchPath, finding.SwitchPort)
	case o.Sent == outcome.Untested && !o.FromNode:
		return siteUnreachable(o.silence(), finding.SwitchPort, finding.GatewayDown, finding.BridgeFlow)
	case o.AnsweredProbes && o.OwnMAC == outcome.Failed && o.IsQuiet:
		return siteUnreachable(o.silence()+" or from the uplink's own, and no ARP arrives on the VLAN", finding.SwitchPort, finding.GatewayDown)
	}
	return siteUnreachable(o.silence(), finding.SwitchPort, finding.GatewayDown, finding.MACFilter)
}

// judgeSilentHost handles a peer that has stopped answering, and that carries none of the workload's traffic.
func judgeSilentHost(o Observation) Judgement {
	switch {
	case o.OtherSubnet == outcome.Passed:
		return hostSilent(o.silence()+", but a host in another subnet of the VLAN answers", finding.HostDown, finding.Inspection)
	case o.OtherHosts == outcome.Failed && o.IsQuiet:
		return siteUnreachable(o.silence()+", nor does any known neighbor, and no ARP arrives on the VLAN", finding.SwitchPort, finding.SwitchPath, finding.HostDown)
	}
	return hostSilent(o.silence()+", and the node knows no other host that answers", finding.HostDown, finding.SwitchPort)
}

func (o Observation) silence() string {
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

// ExplainMissingLink says why Open vSwitch reports no link for an uplink. It reports the MTU of every device that it has opened,
// even of one that is down.
func ExplainMissingLink(uplink string, mtu int) (evidence string, cause finding.Candidate) {
	if mtu == 0 {
		return "Open vSwitch has not set up uplink " + uplink, finding.UplinkUnusable
	}
	return fmt.Sprintf("uplink %s has no link", uplink), finding.UplinkDown
}
