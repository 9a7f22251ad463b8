// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package siterules says what the replies to a node's probes mean, and which faults between the node and the site remain possible.
package siterules

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These are the roles of a host that the node asks. Messages print them. Any other host has the role "".
const (
	RoleGateway    = "gateway"
	RoleDHCPServer = "DHCP server"
)

// Observation holds what a node has seen when it asked the site in the name of one workload.
type Observation struct {
	// Peer is the host that stands for the site. It is usually the gateway, and the zero Addr if none is known.
	Peer     netip.Addr
	PeerRole string
	// IsPeerUnused says that Peer is the gateway of other workloads in the subnet, but not of this one.
	IsPeerUnused bool
	// LacksRoute says that the workload is known to have no route through its gateway.
	LacksRoute bool
	// IsRouted says that OVN's router is between the workload and Peer.
	IsRouted bool
	// FromNode says that no workload could send, so the node has asked from a MAC address of its own making.
	FromNode bool
	// IsGuestSilent says that the guest that a trace is about has not confirmed its address, so another sender has asked.
	IsGuestSilent bool
	// Reply says whether Peer has answered by unicast, and HasAnswered whether it did so earlier.
	Reply       outcome.Result
	HasAnswered bool
	// IsMoved says that an edit of the NAD has moved the running workload to this VLAN, on which Peer has not answered yet.
	IsMoved bool
	// SilentSince is when the node first missed the reply, or the zero Time.
	SilentSince time.Time
	// IsProxied says that a broadcast request for a silent Peer is answered, as by a switch that suppresses ARP.
	IsProxied bool
	// AnswersSource says that Peer has answered the node from which a guest is migrating here.
	AnswersSource bool
	// AnsweredProbes says that Peer used to answer probes from a MAC address without an IP address.
	AnsweredProbes bool
	// IsQuiet says that no ARP at all has arrived on the VLAN for a while.
	IsQuiet bool
	// HadUplink says that the physical bridge has had a port to the site.
	HadUplink bool
	// IsReflected says that a broadcast of the node has come back through the uplink that it left by. Nothing else is tested then.
	IsReflected bool

	// MTU is the size of packets that should pass. Passes is the largest size that does, or 0 if that is unknown.
	MTU, Passes int
	// PassedBefore is the largest size that Peer has answered earlier.
	PassedBefore int
	// IsLimitShared says that Passes is less than hosts take by default, and that another host has the same limit.
	IsLimitShared bool
	// LosesPings says that Peer has answered ARP, but no ping. Passes then holds only for the way out.
	LosesPings bool
	// Device is the node's way out, and DeviceMTU the largest packet that fits through it. They are zero if they are unknown.
	Device    string
	DeviceMTU int

	// Comparison is filled in only if Peer is silent, except that a Responder may answer larger packets than Peer.
	Comparison
}

// Comparison holds the tests that narrow down why a peer is silent.
type Comparison struct {
	// Responder is another host outside of the node that answers the workload.
	Responder netip.Addr
	// OtherHosts says whether any of the subnet's other known hosts answers, and Caller whether one does that keeps asking for a
	// workload's address, and so is running.
	OtherHosts, Caller outcome.Result
	// OtherSubnet says whether the site answers a workload of another subnet on the VLAN.
	OtherSubnet outcome.Result
	// Neighbor says whether the site answers another workload on the node.
	Neighbor outcome.Result
	// Relay says whether a DHCP server answers the node, which no policy can prevent.
	Relay outcome.Result

	// HasUplink says whether the physical bridge has a port to the site, and Link whether such a port is up.
	HasUplink, Link outcome.Result
	// Sent says whether the workload's request has left through the uplink with the network's VLAN tag, and Received whether
	// the reply has arrived there.
	Sent, Received outcome.Result
	// Retagged says that the request has left with another tag.
	Retagged bool

	// These say whether Peer answers probes that bypass Open vSwitch: from the uplink's own MAC address, from another one, and
	// from another one that asks for a multicast reply.
	OwnMAC, OtherMAC, Multicast outcome.Result
}

// needsPeer reports whether the workload's traffic depends on Peer. The silence of any other host is a fact about that host.
func (o Observation) needsPeer() bool {
	return o.IsRouted || o.PeerRole == RoleGateway && !o.IsPeerUnused
}

func (o Observation) peerName() string { return HostName(o.PeerRole, o.Peer) }

// HostName names a host for a message. Its role may be "".
func HostName(role string, addr netip.Addr) string {
	return strings.TrimSpace(role + " " + addr.String())
}

// SizeMargin is how much larger the packets on another node must be to count as larger. Ports differ by the room that they leave
// for two VLAN tags.
const SizeMargin = 12

// Judgement is the conclusion from a Observation.
type Judgement struct {
	Verdict sitereport.Verdict
	// Reason is that of the problem and its Event, or "" if there is nothing to report.
	Reason   string
	Evidence string
	// Causes are the faults that fit the evidence, at most three. The likeliest comes first.
	Causes []finding.Candidate
	// IsAdvisory says that no workload is known to be harmed.
	IsAdvisory bool
	// IsOwn says that the fault is one workload's, and not its whole subnet's.
	IsOwn bool
	// Since is when the evidence was first seen, or the zero Time.
	Since time.Time
}

// IsHarmful reports whether workloads lose traffic.
func (j Judgement) IsHarmful() bool { return j.Reason != "" && !j.IsAdvisory }

// Message returns the evidence with its causes in one line.
func (j Judgement) Message() string { return j.Explain(finding.Finding{}).Message() }

// Problem returns what an entry stores of the judgement. It is the zero value if there is nothing to report.
func (j Judgement) Problem() entryproblem.Problem {
	if j.Reason == "" {
		return entryproblem.Problem{}
	}
	var names []string
	for _, c := range j.Causes {
		names = append(names, c.Name)
	}
	return entryproblem.Problem{Reason: j.Reason, Message: j.Message(), Observation: j.Evidence, Causes: strings.Join(names, ","), Advisory: j.IsAdvisory, IsOwn: j.IsOwn}
}

// JudgementIn returns what a problem has stored of a judgement. It fails without causes, or with one of a newer version.
func JudgementIn(p entryproblem.Problem) (Judgement, bool) {
	ofOlderDaemon, _, _ := strings.Cut(p.Message, "; cause")
	j := Judgement{Reason: p.Reason, Evidence: cmp.Or(p.Observation, ofOlderDaemon), Since: p.SilentSince}
	for name := range strings.SplitSeq(p.Causes, ",") {
		i := slices.IndexFunc(finding.MeasuredCauses, func(c finding.Candidate) bool { return c.Name == name })
		if i < 0 {
			return Judgement{}, false
		}
		j.Causes = append(j.Causes, finding.MeasuredCauses[i])
	}
	return j, true
}

// Explain gives a finding the judgement's evidence, causes and remedies.
func (j Judgement) Explain(f finding.Finding) finding.Finding {
	f.Observations = []finding.Observation{{Text: j.Evidence, Since: j.Since}}
	f.Causes = nil
	f.Remedies = nil
	return finding.WithCauses(f, j.Causes...)
}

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
	case o.Responder.IsValid() && !o.needsPeer():
		return siteReachable("neighbor %s answers", o.Responder)
	case o.Responder.IsValid():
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
	if !o.Responder.IsValid() {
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
	case o.IsMoved:
		return siteUnreachable(o.silence(), finding.EditedVLAN, finding.SwitchPort, finding.GatewayDown)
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

// judgeSize handles a peer that answers.
func judgeSize(o Observation) Judgement {
	fits := o.Passes >= o.MTU && o.Passes > 0
	switch {
	case fits && o.LosesPings:
		return siteReachable("%s answers ARP requests of %d bytes, but no ping, so the way back is not checked", o.peerName(), o.MTU)
	case fits:
		return siteReachable("%s answers packets of %d bytes", o.peerName(), o.MTU)
	case o.Responder.IsValid():
		return smallPeerNote(fmt.Sprintf("%s answers only packets of up to %d bytes, but another host on the VLAN answers those of %d", o.peerName(), o.Passes, o.MTU), o.peerMTU())
	case o.exceedsDeviceMTU():
		return judgeSmallDevice(o)
	case o.Passes == 0:
		return siteReachable("%s answers; the MTU is not checked, since it ignores large probes", o.peerName())
	}
	return judgeSmallPeer(o)
}

func (o Observation) exceedsDeviceMTU() bool { return o.DeviceMTU > 0 && o.DeviceMTU < o.MTU }

func judgeSmallDevice(o Observation) Judgement {
	return largePacketsLost(fmt.Sprintf("the MTU is %d, but only packets of up to %d bytes fit through %s", o.MTU, o.DeviceMTU, o.Device), finding.UplinkMTU)
}

// judgeSmallPeer handles a peer that answers only smaller packets than the MTU. That is a fact about one host, unless something
// else shows that the workloads lose packets.
func judgeSmallPeer(o Observation) Judgement {
	evidence := fmt.Sprintf("the MTU is %d, but %s answers only packets of up to %d bytes", o.MTU, o.peerName(), o.Passes)
	hasShrunk := o.PassedBefore > o.Passes
	if hasShrunk {
		evidence += ", although it has answered larger ones before"
	}
	switch {
	case hasShrunk && o.IsLimitShared:
		return largePacketsLost(evidence+", and another host has the same limit", finding.SwitchMTU)
	case o.IsLimitShared:
		return largePacketsLost(evidence+", and so does another host", finding.SwitchMTU, o.peerMTU())
	case o.IsRouted, hasShrunk && o.needsPeer(): // On layer2, all traffic with the site goes through the peer.
		return largePacketsLost(evidence, finding.SwitchMTU, finding.GatewayMTU)
	}
	return smallPeerNote(evidence, o.peerMTU(), finding.SwitchMTU)
}

func (o Observation) peerMTU() finding.Candidate {
	if o.PeerRole == RoleGateway {
		return finding.GatewayMTU
	}
	return finding.HostMTU
}

func largePacketsLost(evidence string, causes ...finding.Candidate) Judgement {
	return Judgement{Verdict: sitereport.Unreachable, Reason: podevent.LargePacketsLost, Evidence: evidence, Causes: causes}
}

func smallPeerNote(evidence string, causes ...finding.Candidate) Judgement {
	return Judgement{Verdict: sitereport.Reachable, Reason: podevent.LargePacketsLost, Evidence: evidence, Causes: causes, IsAdvisory: true}
}
