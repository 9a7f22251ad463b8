// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Reachability is the result of a node's test of the way to the site.
type Reachability struct {
	// Verdict is reachable, unreachable or unknown.
	Verdict string `json:"verdict"`
	// Reason is that of the Event about the fault; "" for none.
	Reason   string `json:"reason,omitempty"`
	Evidence string `json:"evidence"`
	// Causes are all faults that fit what the node has seen.
	Causes []Cause `json:"causes,omitempty"`
	// Peer is the host that was asked. Silent says that it hasn't answered.
	Peer   netip.Addr `json:"peer,omitzero"`
	Silent bool       `json:"silent,omitempty"`
	// Passes is the size of the largest packet that was answered; 0 if that is unknown.
	Passes int `json:"passes,omitempty"`
	// LosesPings says that the peer has answered only ARP.
	LosesPings bool `json:"losesPings,omitempty"`
	// IsOwn says that the probes went through the attachment's own port.
	IsOwn bool `json:"isOwn,omitempty"`
}

// Cause is a fault that would explain a finding.
type Cause struct {
	Name   string `json:"name"`
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
}

// measured returns the node's judgement, narrowed down by that of another node. It is the zero value if there is none.
func (a *attachment) measured() (j SiteJudgement) {
	if a.Node == nil || a.Node.Reachability == nil {
		return j
	}
	r := a.Node.Reachability
	j = SiteJudgement{Verdict: sitereport.Verdict(r.Verdict), Reason: r.Reason, Evidence: r.Evidence, Causes: r.Causes}
	if r.Silent && a.WorkingNode != "" {
		return j.GivenWorkingNode(a.WorkingNode)
	}
	if a.WorkingNode != "" {
		return j.GivenLargerPacketsOn(a.WorkingNode)
	}
	return j
}

// recorded returns a failure if the entry has one of the node's problems. It stands in for a node that wasn't asked, or whose
// frame budget had no room for the test, so that trace agrees with status.
func (a *attachment) recorded(reason string) Result {
	if a.Subject == nil {
		return unknown(notAsked)
	}
	for _, p := range entryproblem.Node.Read(podnet.AnnotationKeyOf(a.Subject).Value(a.Subject))[a.NADKey].Problems {
		if p.Reason == reason && !p.Advisory {
			return failed("see "+reason+" in docs/reference/events.md", "%s", p.Message)
		}
	}
	return unknown(notAsked)
}

func failedBy(j SiteJudgement) Result { return j.result(Failed) }

// lookAtGateway checks that the attachment's traffic gets to the site.
func lookAtGateway(a *attachment) Result {
	j := a.measured()
	switch {
	case a.Node == nil:
		return a.recorded(podevent.SiteUnreachable)
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case a.hasLostIPv4():
		return skipped("the node would ask from the IPv4 address, which OVN drops")
	case a.Node.SiteUntested != "" && a.recorded(podevent.SiteUnreachable).Verdict == Failed:
		return a.recorded(podevent.SiteUnreachable)
	case a.Node.SiteUntested != "":
		return unknown("not checked: the node could not finish its test: %s", a.Node.SiteUntested)
	case a.Node.Reachability == nil:
		return a.gatewayOfOlderNode()
	case j.Reason == podevent.SiteUnreachable:
		return failedBy(j)
	case j.Reason == podevent.GatewaySilent:
		return j.result(Warning)
	case !a.Node.Reachability.Peer.IsValid():
		return skipped("the node knows no gateway to ask, unless the workload itself is one")
	case j.Verdict == sitereport.Unknown:
		return unknown("%s", j.Evidence)
	case a.Node.Reachability.LosesPings && a.entry.DHCP.Server.IsValid() && a.surveyed() && len(a.Node.Servers.Servers) == 0:
		return warning("look for a filter that drops IP at the node's switch port; if the gateway or a policy always drops ICMP, only the DHCP server is at fault",
			"answers ARP but no ping, and no DHCP server answers either")
	case a.Node.Reachability.IsOwn && podnet.VMName(a.Subject) == "":
		return ok("answers the pod")
	case a.Node.Reachability.IsOwn:
		return ok("answers the node, which has asked from the guest's address")
	}
	return ok("answers the node")
}

// lookAtMTU checks that packets of full size pass.
func lookAtMTU(a *attachment) Result {
	j := a.measured()
	switch {
	case a.Node == nil:
		return a.recorded(podevent.LargePacketsLost)
	case a.Node.Bottleneck != nil:
		return lookAtBottleneck(a)
	case a.Node.SiteUntested != "" && a.recorded(podevent.LargePacketsLost).Verdict == Failed:
		return a.recorded(podevent.LargePacketsLost)
	case j.Reason == podevent.LargePacketsLost && j.Verdict == sitereport.Reachable:
		return j.result(Warning)
	case j.Reason == podevent.LargePacketsLost:
		return failedBy(j)
	case j.Verdict != sitereport.Reachable: // the finding about the gateway says why
		return skipped("not checked: no host has answered a probe")
	case a.Node.Reachability.Passes == 0:
		return unknown("not checked: no host has answered a large probe")
	}
	return ok("%s", j.Evidence)
}

// otherHolder is the finding about hosts outside of OVN that may have the attachment's address.
func (a *attachment) otherHolder() Result {
	const remedy = "find that host by its MAC address; give it another address, or take this one out of the DHCP pool and "
	switch {
	case a.Node == nil && a.recorded(podevent.DuplicateAddress).Verdict == Failed:
		return a.recorded(podevent.DuplicateAddress)
	case a.Node != nil && a.Node.OtherHolder != nil && a.Node.OtherHolder.MAC != "":
		return failed(remedy+a.recreate(), "another host, %s, also answers ARP for %s", a.Node.OtherHolder.MAC, a.address())
	case a.Controller == nil || a.Controller.Busy:
		return unknown("not checked: no information from the controller")
	case a.Node == nil || a.Node.OtherHolder == nil || a.Node.OtherHolder.Error != "" || a.measured().Reason == podevent.SiteUnreachable:
		return ok("no other pod claims it; hosts outside of the cluster are not checked")
	}
	return ok("nobody else claims it: no other pod, and no host that answers an ARP probe")
}
