// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withLeaseCause adds the cause of unanswered requests, as far as one entry or a trace's survey shows it.
func (a *attachment) withLeaseCause(f finding.Finding, p entryproblem.Problem) finding.Finding {
	why := Result{}.causedBy(a.leaseCause(p))
	if a.surveyConfirms(p) {
		why = a.judgeServersFor(dhcpClient{need: needsLease, macText: a.macText(), isVM: a.hasGuest(), wasServed: true, isAskedFor: true})
		f.Observations = append(f.Observations, why.Observations[0]) // The finding has the client's history already.
	}
	f.Causes = why.Causes
	f.Remedies = why.Remedies
	if f.Reason == podevent.DHCPLeaseLost && p.Fact.MAC == "" && len(f.Remedies) > 0 {
		f.Remedies[0].Text += "; " + a.afterRepair()
	}
	return f
}

// surveyConfirms reports whether a trace has just found the site answering, but no DHCP server. A server that has answered the
// recorded test may only be ignoring the survey's unknown client.
func (a *attachment) surveyConfirms(p entryproblem.Problem) bool {
	if !a.surveyed() || a.conf == nil || !a.ExpectsServer() || !p.DHCP.Server.Is4() || p.DHCP.ServerTest == entryproblem.ServerAnswers {
		return false
	}
	return a.siteAnswers() && a.blockerOfDHCP() == "" && len(a.answeringServers()) == 0
}

// answeringServers returns the DHCP servers that have just answered the node, or a pod there. Only a trace knows any.
func (a *attachment) answeringServers() []netip.Addr {
	if a.Node == nil {
		return nil
	}
	servers := serverAddresses(a.Node.Servers.Servers)
	if a.Node.LeaseHolder != nil {
		servers = append(servers, a.Node.LeaseHolder.From...)
	}
	return servers
}

func (a *attachment) serverAnswersNow(p entryproblem.Problem) bool {
	return slices.Contains(a.answeringServers(), p.DHCP.Server)
}

func (a *attachment) leaseCause(p entryproblem.Problem) Cause {
	site := sitereport.ReportIn(podnet.AnnotationKeyOf(a.Subject).Value(a.Subject), a.NADKey)
	switch blocker := a.blockerOfDHCP(); {
	case a.entry.DHCP.StaticOnly && !p.DHCP.Address.Is6():
		return Cause{"static-network", "ipam.ipv4 is static, so no DHCP server is expected", "configure a static address in the guest, or turn off its DHCP client on this NIC"}
	case blocker != "":
		return unknownCause("first fix " + blocker + ", which may keep the requests from the server")
	case p.DHCP.Address.Is6():
		return unknownCause("check the DHCPv6 server and the way to it")
	case p.DHCP.ServerTest == entryproblem.ServerAnswers:
		return unknownCause(a.checkServerLog(p) + ", and check its reservation, the pool, and DHCP snooping on the switch")
	case a.serverAnswersNow(p):
		return unknownCause("if the server was just repaired, wait for the client's next request; otherwise " + a.checkServerLog(p))
	case p.DHCP.ServerTest == entryproblem.ServerFellSilent && site.Verdict == sitereport.Reachable:
		return Cause{ServerDown.Name, "the DHCP server or its relay is down, or DHCP doesn't pass between it and this node", ServerDown.Remedy}
	}
	return unknownCause("check the DHCP server and the way to it, and " + a.checkServerLog(p))
}

// blockerOfDHCP returns the reason of a recorded fault that can stop DHCP messages too, or "".
func (a *attachment) blockerOfDHCP() string {
	blockers := []string{
		podevent.InterfaceBroken, podevent.RenewalNotSent, podevent.NoBridgeMapping, podevent.PortNotBound, podevent.NoGatewayNode,
		podevent.SiteUnreachable, podevent.GatewaySilent,
	}
	if i := slices.IndexFunc(blockers, a.isRecorded); i >= 0 {
		return blockers[i]
	}
	return ""
}

func (a *attachment) checkServerLog(p entryproblem.Problem) string {
	if p.Fact.MAC != "" {
		return "look for the station's MAC address in the DHCP server's log"
	}
	return "look for " + a.macText() + " in the DHCP server's log"
}

// afterRepair says how a workload gets a lost address back.
func (a *attachment) afterRepair() string {
	switch {
	case a.entry.DHCP.Renewal.Identity != "":
		return "the node daemon keeps asking while the guest uses the address"
	case a.hasGuest():
		return "with ipam.answer ovn the node daemon keeps asking, otherwise restart the guest's DHCP client"
	}
	return "the node daemon keeps asking"
}
