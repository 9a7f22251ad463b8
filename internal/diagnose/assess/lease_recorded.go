// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// hasUsableAddress reports whether the attachment has an IPv4 address or, without IPv4, one of IPv6 beyond the link.
func (a *attachment) hasUsableAddress() bool {
	if a.isIPv6Only() {
		return a.address().IsValid()
	}
	return a.hasAddress()
}

// rejectedClaims returns the controller's rejections of claims, unless the node daemon has recorded such problems already.
func (a *attachment) rejectedClaims() (findings []finding.Finding) {
	if a.entry.Adoption == nil || a.isRecorded(podevent.AddressNotAdopted) {
		return nil
	}
	for _, r := range a.entry.Adoption.Rejected {
		f := a.newFinding(podevent.AddressNotAdopted, r.Message)
		if a.hasConfirmedAddress() {
			f.Impact = finding.Advice
		}
		findings = append(findings, f)
	}
	return findings
}

// underAudit removes the findings that don't apply to a port in audit mode, and adds those that only apply there.
func (a *attachment) underAudit(findings []finding.Finding) []finding.Finding {
	state := a.record.Audit
	if !state.IsActive() {
		return findings
	}
	findings = slices.DeleteFunc(findings, func(f finding.Finding) bool {
		return finding.RowOf(f.Reason).Has(finding.Enforcement)
	})
	findings = append(findings, a.refusedAdoptions()...)
	if !state.IsFull() {
		return findings
	}
	full := a.newFinding(podevent.TooManyAddresses, audit.FullMessage())
	full.Impact = finding.Advice
	return append(findings, full)
}

// refusedAdoptions returns the findings about granted addresses that a guest in audit mode can't adopt. Their traffic still
// passes, but an administrator is waiting for these adoptions, and another host may be using the address.
func (a *attachment) refusedAdoptions() (findings []finding.Finding) {
	for _, p := range a.record.NodeProblems {
		_, isInRange := a.entry.Adoption.RangeOf(p.Fact.Address)
		if p.Reason == podevent.AddressNotAdopted && isInRange {
			p.AtRisk = true
			findings = append(findings, a.problemFinding(p))
		}
	}
	return findings
}

// withMissingLease adds what the entry's state says about a missing lease, unless a problem or an Event has said it already.
func (a *attachment) withMissingLease(findings []finding.Finding) []finding.Finding {
	d := a.entry.DHCP
	var f finding.Finding
	switch {
	case a.hasUsableAddress(), d.StaticOnly, d.State == "", d.IPv6Only && a.hasGuest():
		return findings
	case d.IPv6Only:
		f = a.newFinding(podevent.DHCPLeaseLost, "the pod has lost its IPv6 addresses, and no router or DHCPv6 server has provided a new one")
		f.Remedies = []finding.Remedy{{Text: checkIPv6Source}}
	case a.awaitsFirstLease():
		f = a.newFinding(podevent.StartedWithoutLease, "the virtual machine has started without a lease, and no DHCP server has granted one yet")
	case leaserules.HasLostLease(a.entry):
		f = a.newFinding(podevent.DHCPLeaseLost, "the lease is lost, and no DHCP server has granted a new one")
		f = a.withLeaseCause(f, entryproblem.Problem{})
	default:
		return findings
	}
	if hasReason(findings, f.Reason) {
		return findings
	}
	return append(findings, f)
}

// isOutdated reports whether an entry has lost or regained its address, and the node has yet to remove a problem that says otherwise.
func (a *attachment) isOutdated(p entryproblem.Problem) bool {
	switch row := finding.RowOf(p.Reason); {
	case p.Fact.MAC != "", p.DHCP.Address.Is6(): // The entry's state is that of the NIC's own IPv4 lease.
		return false
	case row.Has(finding.WhileLeased):
		return leaserules.HasLostLease(a.entry)
	default:
		return row.Has(finding.WhileUnleased) && leaserules.IsAboutDHCPClient(p) && a.hasConfirmedAddress()
	}
}

// dhcpClientFinding returns the finding for a result of LeaseProblems.
func (a *attachment) dhcpClientFinding(p entryproblem.Problem) finding.Finding {
	f := a.newFinding(p.Reason, p.Message)
	f.Observations[0].Since = p.DHCP.Since
	if p.Advisory {
		f.Impact = finding.Advice
	}
	switch {
	case p.Advisory && p.Reason != podevent.PortSecurityDropped:
		f.Remedies = []finding.Remedy{{Text: "nothing, unless the workload needs this lease: then " + a.checkServerLog(p)}}
		if p.Reason == podevent.DHCPRenewalUnanswered {
			f.Remedies[0].Text = a.checkServerLog(p) + ", and check that firewalls pass unicast to its UDP port 67, and that its server identifier is an address at which clients reach it"
		}
		return f
	case p.Reason == podevent.PortSecurityDropped:
		f.Remedies = []finding.Remedy{{Text: "let the guest adopt its address (docs/guides/import-vms.md), or configure it for DHCP"}}
		return f
	case p.Reason == podevent.AddressInUse:
		return f
	case p.Reason == podevent.DHCPRenewalEnded:
		f.Remedies = nil
		return finding.WithCauses(f, a.endingCause(p))
	}
	for _, e := range a.record.Events { // The Event of a loss also says what has ended the lease.
		if e.Reason == p.Reason && e.isAbout(a.NADKey) && p.Fact.MAC == "" && !p.DHCP.Address.Is6() {
			f.Observations[0].Text = e.Message
		}
	}
	f.Observations = append(f.Observations, a.serverObservations(p)...)
	return a.withLeaseCause(f, p)
}

func (a *attachment) serverObservations(p entryproblem.Problem) (all []finding.Observation) {
	h := p.DHCP
	if p.Reason == podevent.DHCPRenewalUnanswered && !h.Expires.IsZero() {
		all = append(all, finding.Observation{Text: "the lease ends at " + localTime(h.Expires)})
	}
	if !h.Server.Is4() {
		return all
	}
	text := fmt.Sprintf("DHCP server %s has served this client before", h.Server)
	switch {
	case h.Refusal.Server == h.Server:
		text += ", but its latest answer refuses the address" + leaserules.DescribeOffer(h.Refusal)
	case a.serverAnswersNow(p):
		text += ", and answers the node now"
	case h.ServerTest == entryproblem.ServerAnswers:
		text += ", and answers other requests from the node"
	case h.ServerTest == entryproblem.ServerFellSilent:
		text += ", and has stopped answering the node's test"
	case h.ServerTest == entryproblem.ServerSilent:
		text += ", and doesn't answer a test from the node"
	}
	if other := h.Refusal.Server; other.IsValid() && other != h.Server {
		text += fmt.Sprintf("; another server, %s, refuses %s%s", other, h.Address, leaserules.DescribeOffer(h.Refusal))
	}
	return append(all, finding.Observation{Text: text})
}

// leaseResult returns the worst of the recorded findings about leases, as status has it. It is the zero Result if there is none.
func (a *attachment) leaseResult() Result {
	findings := slices.DeleteFunc(a.recordedFindings(), func(f finding.Finding) bool {
		isCutOff := f.Reason == podevent.PortSecurityDropped && a.hasGuest() && !a.hasConfirmedAddress() && !a.showsDrops()
		return !isCutOff && (finding.RowOf(f.Reason).Place != finding.PlaceLease || a.hasRechecked(f.Reason))
	})
	if len(findings) == 0 {
		return Result{}
	}
	finding.SortByImpact(findings)
	return resultOf(findings[0])
}

// showsDrops reports whether a trace has an outage among its dropped frames, whose remedies are more exact than the entry's.
func (a *attachment) showsDrops() bool {
	return slices.ContainsFunc(a.dropFindings(), func(r Result) bool { return r.Impact == finding.Outage })
}

func (a *attachment) hasGuest() bool { return podnet.VMName(a.Subject) != "" }

// otherUse returns the attachment's item of OtherUses.
func (a *attachment) otherUse() string {
	if !a.hasGuest() {
		return ""
	}
	return leaserules.OtherUses(podnet.AnnotationKeyOf(a.Subject).Value(a.Subject))[a.NADKey]
}

// withoutAddress is the result for a guest that was seen neither to have an address nor to miss one. It may be booting, or not
// need the NIC.
func (a *attachment) withoutAddress(remedy, format string, args ...any) Result {
	if use := a.otherUse(); use != "" {
		return ok("none is in use, but %s", use)
	}
	return warning(podevent.NoAddressSeen, format, args...).advise("nothing if the guest doesn't use this NIC; otherwise " + remedy)
}
