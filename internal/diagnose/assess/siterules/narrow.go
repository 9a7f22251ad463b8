// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ReachabilityOf returns a node's answer to trace. isOwn says that the probes went through the attachment's own port.
func ReachabilityOf(o Observation, isOwn bool) *evidence.Reachability {
	j := Judge(o)
	return &evidence.Reachability{
		Verdict: string(j.Verdict), Reason: j.Reason, Evidence: j.Evidence, Causes: j.Causes, Harmful: j.IsHarmful(), Isolated: o.Neighbor == outcome.Passed,
		Peer: o.Peer, PeerRole: o.PeerRole, Passes: o.Passes, LosesPings: o.LosesPings, IsOwn: isOwn, IsGuestSilent: o.IsGuestSilent,
		Silent: o.Reply == outcome.Failed, SilentSince: o.SilentSince, HearsNothing: o.IsQuiet && o.OwnMAC == outcome.Failed,
	}
}

// GivenWorkingNode returns the judgement on a silent peer, once it is known that the peer answers another node's probes. If this
// node then hears nothing, not even for its uplink's own MAC address, no MAC filter explains that.
func (j Judgement) GivenWorkingNode(node string, hearsNothing bool) Judgement {
	switch {
	case j.Reason == podevent.GatewaySilent && j.MayBe(finding.GatewayDown):
		j.Causes = []finding.Candidate{finding.SwitchPath, finding.HostFilter}
	case j.MayBe(finding.Tunnel):
		j.Causes = []finding.Candidate{finding.Tunnel}
		j.Evidence += "; the next hop answers on node " + node
		return j
	case j.Verdict == sitereport.Unknown:
		j = siteUnreachable(j.Evidence, finding.SwitchPort, finding.MACFilter)
	case j.MayBe(finding.GatewayDown), j.MayBe(finding.HostDown):
		j = j.without(finding.EditedVLAN).without(finding.GatewayDown).without(finding.HostDown)
	default:
		return j
	}
	j.Evidence += ", although it answers on node " + node
	if hearsNothing && j.MayBe(finding.SwitchPort) {
		return j.without(finding.MACFilter)
	}
	return j
}

// GivenDHCPReply returns the judgement on a silent peer, once a DHCP server has shown that the switch port has the VLAN.
func (j Judgement) GivenDHCPReply() Judgement {
	if !j.MayBe(finding.SwitchPort) {
		return j
	}
	j = j.without(finding.SwitchPort).without(finding.Inspection)
	j.Causes = append(j.Causes, finding.Inspection)
	j.Evidence += "; a DHCP server answers the node"
	return j
}

// GivenOffers returns the judgement on a silent gateway, once it is known which subnets are on offer. A VLAN can have several.
func (j Judgement) GivenOffers(offers []evidence.Server, gateway netip.Addr) Judgement {
	hasGateway := func(s evidence.Server) bool { return s.Offer.Contains(gateway) || s.Gateway == gateway }
	if len(offers) == 0 || !gateway.Is4() || j.Reason != podevent.SiteUnreachable || !j.MayBe(finding.GatewayDown) || slices.ContainsFunc(offers, hasGateway) {
		return j
	}
	j.Evidence += "; " + evidence.DescribeOffers(offers)
	j.Causes = []finding.Candidate{finding.Renumbered, finding.GatewayDown}
	return j
}

// GivenLargerPacketsOn returns the judgement on a peer that answers only small packets, once it is known that it answers larger
// ones on another node. node is "" if there is none.
func (j Judgement) GivenLargerPacketsOn(node string) Judgement {
	if node == "" || !j.MayBe(finding.SwitchMTU) {
		return j
	}
	return largePacketsLost(j.Evidence+"; it answers larger ones on node "+node, finding.SwitchMTU)
}

// MayBe compares names, because another version of the daemon may have other texts.
func (j Judgement) MayBe(cause finding.Candidate) bool {
	return slices.ContainsFunc(j.Causes, func(c finding.Candidate) bool { return c.Name == cause.Name })
}

func (j Judgement) without(cause finding.Candidate) Judgement {
	j.Causes = slices.DeleteFunc(slices.Clone(j.Causes), func(c finding.Candidate) bool { return c.Name == cause.Name })
	return j
}

// A node notices a silent gateway within verdictTime. The subnets of a VLAN take turns, and each further one adds subnetTurn.
const verdictTime, subnetTurn = time.Minute, 32 * time.Second

// In a large cluster, only one entry of each node and subnet says so by then. The others follow within entryLag, even on a full node
// among 500.
const entryLag = time.Hour

// Views has what the entries of many pods say about their gateways. One node can't tell a dead gateway from a switch port
// without the VLAN, but two can.
type Views struct {
	// IsPartial says that some pods could not be read, which may have a node's only current entry.
	IsPartial bool

	readAt time.Time
	confOf func(nad string) *podnet.NetConf
	// answers is by segment, gateway and node.
	answers map[string]map[netip.Addr]map[string]nodeView
	// leaseNodes has, by segment, a node on which a workload has a lease.
	leaseNodes map[string]string
	// silences has, by segment and node, the problem of a workload whose gateway is silent.
	silences map[[2]string]entryproblem.Problem
}

// nodeView is what a node's entries say about a gateway. It updates them one after the other, so they can say both.
type nodeView struct{ answers, isSilent bool }

// NewViews returns views for pods that are read from now on. confOf returns nil for a NAD that is unknown.
func NewViews(now time.Time, confOf func(nad string) *podnet.NetConf) Views {
	return Views{readAt: now, confOf: confOf, answers: map[string]map[netip.Addr]map[string]nodeView{}, leaseNodes: map[string]string{}, silences: map[[2]string]entryproblem.Problem{}}
}

// Add notes the entries of a pod. Its node's daemon must be working, or they may be outdated.
func (views Views) Add(pod *corev1.Pod) {
	key := podnet.AnnotationKeyOf(pod)
	networks, _ := key.Networks(pod) // An unreadable annotation or entry says nothing.
	problems := entryproblem.Node.Read(key.Value(pod))
	reports := sitereport.ReportsIn(key.Value(pod))
	for _, nadKey := range networks.Keys() {
		e, _, _ := networks.Entry(nadKey)
		on, _ := views.segmentOf(nadKey)
		if e.DHCP.Server.IsValid() && e.Leased().IsValid() {
			views.leaseNodes[on] = cmp.Or(views.leaseNodes[on], pod.Spec.NodeName)
		}
		if p, isSilent := silenceIn(problems[nadKey]); isSilent {
			views.silences[[2]string{on, pod.Spec.NodeName}] = p
			views.note(nadKey, p.SilentPeer, pod.Spec.NodeName, false)
			continue
		}
		report := reports.Of(nadKey)
		isInUse := e.DHCP.State == podnet.StateBound || e.Adoption.Gateway().IsValid() // An idle NIC doesn't miss its gateway.
		if report.Verdict == sitereport.Reachable && !report.NeverAnswered && isInUse {
			views.note(nadKey, cmp.Or(e.Adoption.Gateway(), cmp.Or(e.Gateways...)), pod.Spec.NodeName, true)
		}
	}
}

func (views Views) note(nadKey string, gateway netip.Addr, node string, answers bool) {
	byNode, _ := views.of(nadKey, gateway)
	others := byNode[node]
	byNode[node] = nodeView{answers: others.answers || answers, isSilent: others.isSilent || !answers}
}

// LeaseNode returns a node on which a workload has a lease on the segment of a NAD, or "".
func (views Views) LeaseNode(nadKey string) string {
	on, _ := views.segmentOf(nadKey)
	return views.leaseNodes[on]
}

// segmentOf names the segment of a NAD. nextHop is the zero Addr unless the network has a router.
func (views Views) segmentOf(nadKey string) (on string, nextHop netip.Addr) {
	conf := views.confOf(podnet.NADName(nadKey))
	if conf == nil {
		return podnet.NADName(nadKey), netip.Addr{}
	}
	if router, isRouted := topology.RouterOf(conf, ""); isRouted {
		return conf.Name, router.NextHop
	}
	return evidence.SegmentName(conf.PhysicalNetworkName, conf.VLANID), netip.Addr{}
}

// of returns on which nodes a gateway answers, and the number of subnets on its segment.
func (views Views) of(nadKey string, gateway netip.Addr) (byNode map[string]nodeView, subnets int) {
	on, nextHop := views.segmentOf(nadKey)
	gateway = cmp.Or(nextHop, gateway)
	if views.answers[on] == nil {
		views.answers[on] = map[netip.Addr]map[string]nodeView{}
	}
	if views.answers[on][gateway] == nil {
		views.answers[on][gateway] = map[string]nodeView{}
	}
	return views.answers[on][gateway], len(views.answers[on])
}

// silenceIn returns an entry's problem about a silent peer. That of an older daemon doesn't name the peer.
func silenceIn(report entryproblem.Report) (entryproblem.Problem, bool) {
	for _, p := range entryproblem.Trim(report.Problems) {
		if p.SilentPeer.IsValid() || p.Reason == podevent.GatewaySilent {
			return p, true
		}
	}
	return entryproblem.Problem{}, false
}

// Narrowed returns an attachment's findings with only the causes that also fit the entries on other nodes. It calls read only
// if those can matter.
func Narrowed(pod *corev1.Pod, nadKey string, findings []finding.Finding, read func() Views) []finding.Finding {
	if len(findings) == 0 {
		return findings
	}
	report := entryproblem.Node.Read(podnet.AnnotationKeyOf(pod).Value(pod))[nadKey]
	p, _ := silenceIn(report)
	isCutOff := func(f finding.Finding) bool {
		return f.Reason == podevent.SiteUnreachable && f.Subject.Kind == finding.Workload
	}
	if len(report.Problems) == 0 && slices.ContainsFunc(findings, isCutOff) {
		on, _ := read().segmentOf(nadKey)
		p = read().silences[[2]string{on, pod.Spec.NodeName}] // A workload that can't start shares the finding of its neighbors.
	}
	j, _ := JudgementIn(p)
	if p.SilentSince.IsZero() || !j.MayBe(finding.GatewayDown) && !j.MayBe(finding.Tunnel) {
		return findings
	}
	views := read()
	byNode, subnets := views.of(nadKey, p.SilentPeer)
	wait := verdictTime + subnetTurn*time.Duration(subnets-1)
	if views.IsPartial {
		wait += entryLag
	}
	mayBeOver := byNode[pod.Spec.NodeName].answers // Then the other nodes may only have been quicker to write the repair.
	isSettled := views.readAt.Sub(p.SilentSince) > wait && !mayBeOver
	j = j.givenOtherNodes(byNode, pod.Spec.NodeName, isSettled)

	narrowed := slices.Clone(findings)
	for i, f := range findings {
		origin, _ := f.Origin(findings)
		switch {
		case f.Reason == p.Reason:
			narrowed[i] = j.Explain(f)
		case origin.Reason == p.Reason && slices.Equal(f.Causes, origin.Causes):
			narrowed[i] = j.Explain(f)
			narrowed[i].Observations = f.Observations
		}
	}
	return narrowed
}

// givenOtherNodes returns the judgement on a silent peer, once it is known on which nodes it answers. Until isSettled, these may
// just not have noticed its failure.
func (j Judgement) givenOtherNodes(byNode map[string]nodeView, own string, isSettled bool) Judgement {
	working := ""
	silent := 0
	for node, view := range byNode {
		switch {
		case node == own:
		case view.isSilent:
			silent++
		case working == "" || node < working:
			working = node
		}
	}
	switch {
	case working != "" && isSettled && j.Causes[0] == finding.GatewayDown: // That node's switch may be answering for a dead gateway.
		j = j.GivenWorkingNode(working, false)
		j.Causes = append(j.Causes, finding.GatewayDown)
		return j
	case working != "" && isSettled:
		return j.GivenWorkingNode(working, false)
	case working == "" && silent > 0:
		return j.GivenSilentNodes(silent)
	}
	return j
}

// GivenSilentNodes puts the cause first that all nodes share. The others remain, since one change can hit all their ports.
func (j Judgement) GivenSilentNodes(count int) Judgement {
	shared := finding.GatewayDown
	if j.MayBe(finding.GatewayUplink) {
		shared = finding.GatewayUplink
	}
	if j.MayBe(finding.EditedVLAN) {
		shared = finding.EditedVLAN
	}
	j.Causes = append([]finding.Candidate{shared}, j.without(shared).Causes...)
	j.Evidence += "; it is silent on " + plaintext.Count(count, "other node") + " too"
	return j
}
