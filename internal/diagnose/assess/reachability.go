// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func failedBy(j siterules.Judgement) Result { return siteResult(Failed, j) }

func siteResult(verdict Verdict, j siterules.Judgement) Result {
	r := Result{Verdict: verdict, Finding: j.Explain(finding.Finding{Reason: j.Reason})}
	if j.IsOwn {
		r.Subject.Kind = finding.Workload
	}
	if j.IsAdvisory {
		return r.withImpact(finding.Advice)
	}
	return r
}

// checkGateway checks that the attachment's traffic gets to the site.
func checkGateway(a *attachment) Result {
	j := a.measured()
	switch {
	case a.Node == nil:
		return a.withoutNode()
	case a.guestIsElsewhere() && j.Reason != podevent.SiteUnreachable && j.Reason != podevent.HostSilent:
		return skipped(guestElsewhere)
	case a.hasLostIPv4():
		return skipped("the node would ask from the IPv4 address, which OVN drops")
	case a.Node.SiteUntested != "":
		return a.unconfirmed("not checked: the node could not finish its test: %s", a.Node.SiteUntested)
	case a.Node.Reachability == nil:
		return a.untestedGateway()
	case j.Reason == podevent.SiteUnreachable, j.Reason == podevent.GatewaySilent && j.IsHarmful():
		return failedBy(j)
	case j.Reason == podevent.GatewaySilent, j.Reason == podevent.HostSilent:
		return siteResult(Warning, j)
	case !a.Node.Reachability.Peer.IsValid():
		return a.withoutPeer(j)
	case j.Reason == podevent.LargePacketsLost && a.Node.Reachability.Silent:
		return a.unconfirmed("%s doesn't answer, which alone shows no outage", siterules.HostName(a.Node.Reachability.PeerRole, a.Node.Reachability.Peer))
	case j.Verdict == sitereport.Unknown:
		return a.unconfirmed("%s", j.Evidence)
	}
	return a.answeringHost()
}

// withoutPeer is the result for a subnet that has no gateway, or whose gateway is the workload itself.
func (a *attachment) withoutPeer(j siterules.Judgement) Result {
	switch {
	case j.Reason == podevent.LargePacketsLost: // The evidence is about the MTU.
		return a.unconfirmed("not checked: the node knows no gateway to ask")
	case j.Verdict == sitereport.Reachable:
		return ok("the node knows none to ask, but %s", j.Evidence)
	}
	return a.unconfirmed("%s", j.Evidence)
}

// unconfirmed is the result where nothing shows whether the site answers. It is no finding, since healthy sites have it too.
func (a *attachment) unconfirmed(format string, args ...any) Result {
	next := nameAHost
	if a.Node.Reachability != nil && a.Node.Reachability.Silent {
		next = nameAnotherHost
	}
	if a.Subject != nil {
		next = "ping the workload from a host outside the cluster; to compare the nodes, name a host on the VLAN: kubectl ovn-dhcp trace network " +
			plaintext.Argument(podnet.NADName(a.NADKey), "NAME") + " --gateway ADDRESS"
	}
	return unknown(format, args...).advise(next)
}

// answeringHost says who has answered whom.
func (a *attachment) answeringHost() Result {
	switch {
	case a.Node.Reachability.IsGuestSilent && a.isRecorded(podevent.NICUnplugged):
		return ok("the physical network answers the node, and the NIC has been unplugged from the guest")
	case a.Node.Reachability.IsGuestSilent:
		return unknown("the physical network answers the node, but the guest doesn't answer ARP for its address on this NIC").
			advise("check that the guest is running, and that it still has the address")
	case a.Node.Reachability.Silent:
		return ok("none is in use, and %s", a.Node.Reachability.Evidence)
	case a.Node.Reachability.PeerRole == siterules.RoleDHCPServer:
		return ok("there is none, but %s answers", siterules.HostName(siterules.RoleDHCPServer, a.Node.Reachability.Peer))
	case a.Node.Reachability.LosesPings && a.entry.DHCP.Server.IsValid() && a.surveyed() && len(a.Node.Servers.Servers) == 0:
		return warning(podevent.HostSilent, "%s answers ARP but no ping, and no DHCP server answers either", a.Node.Reachability.Peer).
			advise("look for a filter that drops IP at the node's switch port; if the gateway or a policy always drops ICMP, only the DHCP server is at fault")
	case a.Node.Reachability.IsOwn && podnet.VMName(a.Subject) == "" && a.Node.Reachability.LosesPings:
		return ok("answers the pod's address resolution, but not its pings, which a policy or firewall may drop")
	case a.Node.Reachability.IsOwn && podnet.VMName(a.Subject) == "":
		return ok("answers the pod")
	case a.Node.Reachability.LosesPings:
		return ok("answers the node's address resolution, but not its pings, which a policy or firewall may drop")
	case a.Node.Reachability.IsOwn:
		return ok("answers the node, which has asked from the guest's address")
	}
	return ok("answers the node")
}

// checkMTU checks that packets of full size pass.
func checkMTU(a *attachment) Result {
	j := a.measured()
	switch {
	case a.Node == nil:
		return a.withoutNode()
	case a.Node.Bottleneck != nil:
		return checkBottleneck(a)
	case j.Reason == podevent.LargePacketsLost && j.Verdict == sitereport.Reachable:
		return siteResult(Warning, j)
	case j.Reason == podevent.LargePacketsLost:
		return failedBy(j)
	case j.Verdict != sitereport.Reachable: // the finding about the gateway says why
		return skipped("not checked: no host has answered a probe")
	case a.Node.Reachability.Passes == 0 && !a.Node.Reachability.Peer.IsValid(): // only a neighbor has answered
		return skipped("not checked: the node knows no gateway to send a large probe to")
	case a.Node.Reachability.Passes == 0:
		return unknown("not checked: no host has answered a large probe")
	case a.Node.Reachability.LosesPings:
		return unknown("%s", j.Evidence)
	}
	return ok("%s", j.Evidence)
}

// otherHolder is the finding about hosts outside of OVN that may have the attachment's address.
func (a *attachment) otherHolder() Result {
	const remedy = "find that host by its MAC address; give it another address, or take this one out of the DHCP pool and "
	switch {
	case a.Node != nil && a.Node.OtherHolder != nil && a.hasEntry && a.Node.OtherHolder.MAC == a.entry.MAC.String():
		return resultOf(a.problemFinding(siterules.DoubleProblem(a.Node.OtherHolder.MAC, a.address())))
	case a.Node != nil && a.Node.OtherHolder != nil && a.Node.OtherHolder.MAC != "":
		return failed(podevent.DuplicateAddress, "%s", siterules.ConflictProblem(a.Node.OtherHolder.MAC, a.address()).Message).advise(remedy + a.recreate())
	case a.Controller == nil || a.Controller.Busy:
		return unknown("not checked: no information from the controller")
	case a.Node == nil || a.Node.OtherHolder == nil || a.Node.OtherHolder.Error != "" || a.measured().Reason == podevent.SiteUnreachable:
		return ok("no other pod claims it; hosts outside of the cluster are not checked")
	}
	return ok("nobody else claims it: no other pod, and no host that answers an ARP probe")
}

func describeEdit(from *uplink.Settings) string {
	return "an edit has moved the network's running workloads here from " + evidence.SegmentName(from.PhysicalNetwork, from.VLAN)
}

func wrongEdit(from *uplink.Settings) finding.Candidate {
	return finding.Candidate{Name: "wrong-vlan", Text: "the edited network doesn't match the VLANs of your switches",
		Remedy: "if the fault began with the edit, change the network back to " + evidence.SegmentName(from.PhysicalNetwork, from.VLAN) + ", or make the same change on your switches"}
}

// givenEdit returns the judgement on a silent peer, if the network was moved to a VLAN on which nothing is known to work. The edit
// may be long ago, so it is the only cause only if the peer's subnet is still offered on the former VLAN.
func (a *attachment) givenEdit(j siterules.Judgement) siterules.Judgement {
	from := a.Node.MovedFrom
	if from == nil || a.Overlay != nil || !j.MayBe(finding.SwitchPort) && !j.MayBe(finding.GatewayDown) && !j.MayBe(finding.HostDown) {
		return j
	}
	j.Evidence += "; " + describeEdit(from)
	offersSubnet := func(s evidence.Server) bool { return s.Offer.Contains(a.Node.Reachability.Peer) }
	if from.PhysicalNetwork == a.PhysicalNetwork && slices.ContainsFunc(a.Node.Elsewhere[from.VLAN].Servers, offersSubnet) {
		j.Evidence += ", where a DHCP server still offers their subnet"
		j.Causes = nil
	}
	j.Causes = append([]finding.Candidate{wrongEdit(from)}, j.Causes[:min(len(j.Causes), 2)]...)
	return j
}

// measured returns the node's judgement, narrowed down by the trace's other facts. It is the zero value if there is none.
func (a *attachment) measured() (j siterules.Judgement) {
	if a.Node == nil || a.Node.Reachability == nil {
		return j
	}
	r := a.Node.Reachability
	j = siterules.Judgement{Verdict: sitereport.Verdict(r.Verdict), Reason: r.Reason, Evidence: r.Evidence, Causes: r.Causes, IsOwn: r.Isolated && r.IsOwn}
	j.IsAdvisory = !r.Harmful
	if !r.Silent {
		return j.GivenLargerPacketsOn(a.WorkingNode)
	}
	hasDHCP := len(a.Node.Servers.Servers) > 0
	mayDropOnlyProbes := hasDHCP && !r.IsOwn && j.Verdict == sitereport.Unknown
	if a.WorkingNode != "" && !mayDropOnlyProbes {
		j = j.GivenWorkingNode(a.WorkingNode, r.HearsNothing && !hasDHCP)
	}
	if a.silentNodes > 0 && j.MayBe(finding.GatewayDown) {
		j = j.GivenSilentNodes(a.silentNodes)
	}
	if hasDHCP {
		j = j.GivenDHCPReply()
		if a.Overlay == nil {
			j = j.GivenOffers(offersOf(a.Node.Servers.Servers), r.Peer)
		}
	}
	if !hasDHCP && a.WorkingNode == "" {
		j = a.givenEdit(j)
	}
	j.Since = r.SilentSince
	return a.givenRecordedServer(j)
}

// givenRecordedServer adds to the judgement on a silent gateway that the lease seems to be from a second DHCP server, if the
// entry says so. A trace can't find that itself once the server has been unplugged.
func (a *attachment) givenRecordedServer(j siterules.Judgement) siterules.Judgement {
	for _, p := range a.record.NodeProblems {
		recorded, isMeasured := siterules.JudgementIn(p)
		if isMeasured && p.Reason == j.Reason && recorded.MayBe(finding.SecondServer) && j.MayBe(finding.GatewayDown) {
			j.Evidence = recorded.Evidence
			j.Causes = append([]finding.Candidate{finding.SecondServer}, j.Causes[:min(len(j.Causes), 2)]...)
			break
		}
	}
	return j
}

// untestedGateway is checkGateway for a node that has not tested the way to the site.
func (a *attachment) untestedGateway() Result {
	switch {
	case a.Subject == nil:
		return skipped("not checked: the node has not tested the way to the site")
	case !a.address().IsValid():
		return pending("there is no address yet")
	case a.entry.Static.Privileges().HasRole(podnet.RoleGateway):
		return a.unconfirmed("not checked: the workload may itself be the gateway")
	case podnet.VMName(a.Subject) != "":
		return a.unconfirmed("not checked: the node doesn't ask for it in a guest's name")
	}
	return a.unconfirmed("not checked: the pod's lease or static range names neither a gateway nor a DHCP server on its subnet")
}

const guestElsewhere = "the virtual machine's guest runs in another pod"

// guestIsElsewhere reports whether the pod is the target of a migration that hasn't ended, or the source of one that has.
func (a *attachment) guestIsElsewhere() bool {
	if a.Subject == nil {
		return false
	}
	if c := a.Controller; c != nil && c.Port != nil {
		return c.Port.Disabled
	}
	networks, _ := podnet.AnnotationKeyOf(a.Subject).Networks(a.Subject) // checkCall reports an unreadable annotation
	return podnet.VMName(a.Subject) != "" && podnet.LauncherOf(a.Subject, networks).Awaited()
}

// PortUse says how far an attachment's port lets it use an address.
type PortUse int

// These are the uses of a port.
const (
	// PortUnconfirmed stands for an address that is missing, contested, or not yet seen in use.
	PortUnconfirmed PortUse = iota
	PortPinned
	// PortStripped means that the node has taken the last address from a pod's interface.
	PortStripped
	PortDisabled
)

// AttachmentVerdict combines the node's measurement of an attachment's segment with what is known about the attachment itself.
func AttachmentVerdict(measured sitereport.Verdict, use PortUse, findings []finding.Finding) sitereport.Verdict {
	switch {
	case use == PortDisabled:
		return sitereport.Unknown
	case use == PortStripped, slices.ContainsFunc(findings, CutsOff):
		return sitereport.Unreachable
	case measured != sitereport.Reachable, use != PortPinned, slices.ContainsFunc(findings, contradictsMeasurement):
		return sitereport.Unknown
	case hasReason(findings, podevent.PortOutOfDate), hasReason(findings, podevent.AddressUnconfirmed):
		return sitereport.Unknown
	}
	return sitereport.Reachable
}

// contradictsMeasurement reports whether a workload's own traffic may fail although the site answers its neighbors, or
// although a neighbor answers it.
func contradictsMeasurement(f finding.Finding) bool {
	places := []string{finding.PlacePort, finding.PlaceBinding, finding.PlaceAddress}
	isRejected := f.Impact == finding.Outage && slices.Contains(places, finding.RowOf(f.Reason).Place)
	lacksGateway := f.Impact == finding.Outage && f.Reason == podevent.GatewaySilent
	return isRejected || lacksGateway || slices.Contains([]string{podevent.PortNotBound, podevent.GuestSilent, podevent.NICUnplugged}, f.Reason)
}
