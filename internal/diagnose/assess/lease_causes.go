// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withLeaseCause adds the cause of unanswered requests, as far as one entry or a trace's survey shows it.
func (a *attachment) withLeaseCause(f finding.Finding, p entryproblem.Problem) finding.Finding {
	origin, isConsequence := a.originOf(f)
	isBypassed := origin.Reason == podevent.GatewaySilent && p.DHCP.ServerTest == entryproblem.ServerAnswers
	if isConsequence && !isRefusedByOwnServer(p) && !isBypassed {
		f.Observations = append(f.Observations, finding.Observation{Text: "that follows from " + origin.Reason})
		f.Causes = origin.Causes
		f.Remedies = origin.Remedies
		return f
	}
	why := Result{}.causedBy(a.leaseCauses(p)...)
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

func isRefusedByOwnServer(p entryproblem.Problem) bool {
	return p.DHCP.Refusal.Server.IsValid() && p.DHCP.Refusal.Server == p.DHCP.Server
}

// surveyConfirms reports whether a trace has just found the site answering, but no DHCP server. A server that has answered the
// recorded test may only be ignoring the survey's unknown client.
func (a *attachment) surveyConfirms(p entryproblem.Problem) bool {
	hasAnswered := p.DHCP.ServerTest == entryproblem.ServerAnswers || p.DHCP.Refusal.Server.IsValid()
	if !a.surveyed() || a.conf == nil || !a.ExpectsServer() || !p.DHCP.Server.Is4() || hasAnswered {
		return false
	}
	return a.siteAnswers() && len(a.answeringServers()) == 0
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
	servers := a.answeringServers()
	return slices.Contains(servers, p.DHCP.Server) || !p.DHCP.Server.IsValid() && len(servers) > 0
}

func (a *attachment) leaseCauses(p entryproblem.Problem) []finding.Candidate {
	switch {
	case a.entry.DHCP.StaticOnly && !p.DHCP.Address.Is6():
		return []finding.Candidate{{Name: "static-network", Text: "ipam.ipv4 is static, so no DHCP server is expected",
			Remedy: "configure a static address in the guest, or turn off its DHCP client on this NIC"}}
	case isRefusedByOwnServer(p):
		return []finding.Candidate{a.endingCause(p)}
	case !leaserules.IsAboutDHCPClient(p): // The node has yet to record whether the server has answered.
		return []finding.Candidate{finding.NoCandidate("check the DHCP server and the way to it, and " + a.checkServerLog(p))}
	case p.DHCP.Address.Is6():
		return []finding.Candidate{finding.NoCandidate("check the DHCPv6 server and the way to it")}
	case p.DHCP.ServerTest == entryproblem.ServerAnswers && p.Fact.MAC == "" && a.entry.DHCP.Renewal.Ending == podnet.EndingSilence:
		return []finding.Candidate{a.endingCause(p)}
	case p.DHCP.ServerTest == entryproblem.ServerAnswers:
		return []finding.Candidate{a.unservedClient(p), dhcpFilter}
	case a.serverAnswersNow(p):
		return []finding.Candidate{finding.NoCandidate("if the server was just repaired, wait for the client's next request; otherwise " + a.checkServerLog(p))}
	case p.DHCP.Refusal.Server.IsValid():
		remedy := fmt.Sprintf("if %s has replaced %s, reserve %s for %s there, or restart the guest's DHCP client; otherwise %s",
			p.DHCP.Refusal.Server, p.DHCP.Server, p.DHCP.Address, a.clientText(p), finding.ServerDown.Remedy)
		return []finding.Candidate{{Name: finding.ServerDown.Name, Text: "the lease's DHCP server is down or was replaced, and the one that answers refuses the address", Remedy: remedy}}
	}
	return a.causesOfSilence(p)
}

// causesOfSilence handles a server that is not known to answer anybody. Some always ignore the node's test.
func (a *attachment) causesOfSilence(p entryproblem.Problem) []finding.Candidate {
	causes := []finding.Candidate{{Name: finding.ServerDown.Name, Text: "the DHCP server or its relay is down, or DHCP doesn't pass between it and this node", Remedy: finding.ServerDown.Remedy}}
	if p.DHCP.ServerTest != entryproblem.ServerFellSilent {
		causes = append(causes, a.unservedClient(p))
	}
	if a.hasGuest() { // A migration makes its verdict unknown for a while, and must not change the finding.
		return causes
	}
	if sitereport.ReportIn(podnet.AnnotationKeyOf(a.Subject).Value(a.Subject), a.NADKey).Verdict != sitereport.Reachable {
		causes = append(causes, finding.Candidate{Name: "cut-off", Text: "the node doesn't reach the physical network, as with a missing VLAN or a broken tunnel", Remedy: "compare the nodes with trace network"})
	}
	return causes
}

func (a *attachment) unservedClient(p entryproblem.Problem) finding.Candidate {
	return finding.Candidate{Name: finding.NoAddress.Name, Text: "the DHCP server's pool is full, or it has no reservation for this client",
		Remedy: a.checkServerLog(p) + ", and check its reservation and the pool, or " + deleteFormerLease}
}

// originOf returns a recorded fault that also keeps the client's requests from the server.
func (a *attachment) originOf(f finding.Finding) (finding.Finding, bool) {
	var faults []finding.Finding
	for _, p := range slices.Concat(a.record.NodeProblems, a.record.PortProblems) {
		if !leaserules.IsAboutDHCPClient(p) {
			faults = append(faults, a.problemFinding(p))
		}
	}
	return f.Origin(finding.WithoutConsequences(faults))
}

// endingCause is the cause for a server that runs, but won't renew a lease.
func (a *attachment) endingCause(p entryproblem.Problem) finding.Candidate {
	reserve := fmt.Sprintf("reserve %s for %s on the DHCP server", p.DHCP.Address, a.clientText(p))
	if offered := p.DHCP.Refusal.Offered; offered.IsValid() {
		remedy := fmt.Sprintf("to move the guest to %s, restart its DHCP client or change its static configuration; otherwise %s", offered, reserve)
		return finding.Candidate{Name: "other-address", Text: "the DHCP server has another address for this client, as after a change of a reservation or pool", Remedy: remedy}
	}
	remedy := reserve + "; if it is reserved, " + a.checkServerLog(p)
	return finding.Candidate{Name: finding.NoAddress.Name, Text: "the DHCP server no longer serves this client, or doesn't get its requests", Remedy: remedy}
}

func (a *attachment) checkServerLog(p entryproblem.Problem) string {
	return "look for " + a.clientText(p) + " in the DHCP server's log"
}

func (a *attachment) clientText(p entryproblem.Problem) string {
	if p.Fact.MAC != "" {
		return "the nested DHCP client's MAC address"
	}
	return a.macText()
}

// afterRepair says how a workload gets a lost address back.
func (a *attachment) afterRepair() string {
	switch {
	case a.entry.DHCP.Renewal.Identity != "":
		return "the node daemon keeps asking while the guest uses the address, at least every three minutes"
	case a.hasGuest():
		return "with ipam.answer ovn the node daemon keeps asking, otherwise restart the guest's DHCP client"
	}
	return "the node daemon keeps asking"
}
