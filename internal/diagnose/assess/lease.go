// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// forwardingDelay is the least time for a lease if a switch holds back the first frames of a port
// that has come up. Otherwise a lease takes milliseconds, or a few seconds with a slow server.
const forwardingDelay = 10 * time.Second

// hasAddress reports whether the attachment has an address, and so works without a DHCP server for now.
func (a *attachment) hasAddress() bool {
	return slices.ContainsFunc(a.addresses().Own().IPv4(), func(own portaddr.Address) bool { return own.Phase != portaddr.Lost })
}

// awaitsFirstLease reports whether a guest that OVN answers has had no lease since it started. Older daemons say
// that only in an Event.
func (a *attachment) awaitsFirstLease() bool {
	d := a.entry.DHCP
	return d.State == podnet.StateLost && (d.NeverLeased || a.hasEvent(podevent.StartedWithoutLease) && !a.hasEvent(podevent.DHCPLeaseLost))
}

func (a *attachment) hasEvent(reason string) bool {
	isRecorded := slices.ContainsFunc(a.record.Events, func(e Event) bool { return e.Reason == reason })
	return isRecorded || slices.ContainsFunc(a.Events, func(p podevent.Problem) bool { return p.Reason == reason })
}

func (a *attachment) onStoredLease() bool {
	return a.Node != nil && a.Node.Lease != nil && a.Node.Lease.Stored
}

// checkLease judges the result of the pod's own requests. It starts from the findings that status has.
func checkLease(a *attachment) Result {
	if a.Node != nil && a.Node.RenewalError != "" {
		return failed(podevent.RenewalNotSent, "%s", a.Node.RenewalError).advise(finding.RowOf(podevent.RenewalNotSent).Step())
	}
	live := a.leaseOfKind()
	recorded := a.leaseResult()
	isOnlyAdvice := recorded.Impact == finding.Advice && live.Impact == finding.AtRisk
	if !recorded.isFinding() || isOnlyAdvice || live.hasFailed() || live.Verdict == Skipped {
		return live
	}
	return recorded
}

// leaseOfKind describes where the attachment's address comes from, with the faults that only the NAD, the clock or the node's
// answer shows.
func (a *attachment) leaseOfKind() Result {
	adoption, isForAdoption := a.adoptionLease()
	switch {
	case a.hasLostIPv4():
		return a.ipv6Lease()
	case a.isStatic():
		return a.staticLease()
	case isForAdoption:
		return adoption
	case a.isIPv6Only():
		return a.ipv6Lease()
	case a.isStaticOnly():
		return a.chosenLease()
	case a.stuckAt(evidence.StepAcquireLease):
		return a.addFailure()
	case a.hasAddress():
		return a.presentLease()
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case a.entry.DHCP.Renewal.Lapsed.IsValid():
		return a.withoutAddress("see the pod's Events; the node daemon asks for the address again if the guest uses it",
			"the guest's lease of %s has ended, and it has no other", a.entry.DHCP.Renewal.Lapsed)
	case a.entry.DHCP.State == podnet.StateOpen && a.hasGuest():
		return a.withoutAddress("check that it has booted, and runs a DHCP client", "the guest has no lease yet")
	}
	return pending("there is no lease yet")
}

func (a *attachment) presentLease() Result {
	ipv6 := strings.Join(podnet.Texts(a.ipv6()), ", ")
	switch d := a.entry.DHCP; {
	case d.Renewal.Doubted:
		return warning(podevent.AddressChanging, "a RELEASE or NAK has ended the lease of %s", a.entry.Leased()).
			advise("nothing; the node daemon asks for a new lease if the guest goes on using the address")
	case a.isLeaseOverdue(): // The node may be unable to say so.
		return warning(podevent.DHCPLeaseOverdue, "%s; the lease ended at %s, and no renewal is recorded; the guest keeps the address meanwhile", a.entry.Leased(), localTime(d.Expires)).
			advise(a.checkServerLog(entryproblem.Problem{})).withImpact(finding.AtRisk)
	case a.mayHaveEndedUnreported():
		return unknown("%s; the recorded lease ended at %s, and the node daemon can't say whether it was renewed", a.entry.Leased(), localTime(d.Expires))
	case a.onStoredLease():
		return warning(podevent.StartedOnStoredLease, "%s; the virtual machine has started on this stored lease, and no DHCP server was seen to confirm it", a.lease()).
			advise("make sure that the DHCP server answers before the lease ends")
	case d.Answer != nil && !d.Expires.IsZero() && !a.now.Before(d.Answer.End(d.Expires)):
		return warning(podevent.DHCPRenewalUnanswered, "%s; the lease was not renewed in time", a.lease()).
			advise("check that the DHCP server is running").withImpact(finding.AtRisk)
	case a.Node != nil && a.Node.Add != nil && a.Node.Add.Leased >= forwardingDelay:
		return warning(podevent.FirstLeaseSlow, "%s, but the first lease took %v", a.lease(), a.Node.Add.Leased.Round(time.Second)).
			advise("nothing if the network or its server was repaired meanwhile; otherwise " + a.explainSlowLease())
	case d.Answer != nil:
		return ok("%s; OVN answers the guest", a.lease())
	case ipv6 != "":
		return ok("%s; IPv6: %s", a.lease(), ipv6)
	case d.IPv6:
		return warning(podevent.NoAddressSeen, "%s; no IPv6 address", a.lease()).
			advise("if the workload needs IPv6, check that a router on the network announces a prefix for such addresses, or that a DHCPv6 server answers (docs/guides/ipv6.md)")
	}
	return ok("%s", a.lease())
}

// mayHaveEndedUnreported reports whether the entry's lease has run out, and no answer of the node daemon shows a renewal.
func (a *attachment) mayHaveEndedUnreported() bool {
	if a.daemonAnswer() != nil || !leaseend.HasPassed(a.now, a.entry.DHCP) {
		return false
	}
	isSilent := a.NodeError != nil && !apierrors.IsForbidden(a.NodeError)
	return isSilent || leaseend.AreRenewalsWritten(a.entry.DHCP)
}

// isLeaseOverdue reports whether a guest has its address beyond a lease whose renewals are all written to the entry.
func (a *attachment) isLeaseOverdue() bool {
	const writeDelay = 15 * time.Second
	d := a.entry.DHCP
	isFollowed := d.Answer != nil || d.Renewal.Identity != "" && d.State == podnet.StateBound
	return isFollowed && !d.Expires.IsZero() && a.now.Sub(d.Expires) > writeDelay
}

func (a *attachment) lease() string {
	text := a.entry.Leased().String()
	if leaseend.MayBeChosen(a.entry, podnet.VMName(a.Subject) != "") && a.entry.DHCP.Server.IsValid() {
		return text + "; no lease of this address is recorded, so the guest may have chosen it"
	}
	if server := a.entry.DHCP.Server; server.IsValid() {
		text += " from " + server.String()
	}
	if a.entry.DHCP.Renewal.ByNode {
		text += " (the node renews the lease for the guest)"
	}
	if n := a.Node; n != nil && n.Lease != nil && !n.Lease.Expires.IsZero() && n.Address == a.entry.Leased() {
		return text + ", until " + localTime(n.Lease.Expires)
	}
	end := leaseend.Of(a.entry, podnet.VMName(a.Subject) != "").At(a.now)
	switch end.Kind {
	case leaseend.Exact:
		return text + ", until " + localTime(end.Time)
	case leaseend.AtLeast:
		return text + ", at least until " + localTime(end.Time)
	case leaseend.Unknown:
		return text + ", end unknown"
	}
	if end.Kind == leaseend.Never && a.entry.DHCP.Server.IsValid() { // A static address has no lease.
		return text + ", never expires"
	}
	return text
}

func localTime(t time.Time) string { return t.Local().Format(time.DateTime) }

// isStatic reports whether the attachment asks for a static IPv4 address, and so needs no DHCP server. After a failed
// ADD only its step shows that, and then no server was asked.
func (a *attachment) isStatic() bool {
	return a.entry.Static.IPv4().IsValid() || a.stuckAt(evidence.StepAwaitGrant) || a.stuckAt(evidence.StepClaimStatic)
}

// requestChanged reports whether the pod's annotations ask for other static addresses, virtual IPs or privileges than its ADD did.
func (a *attachment) requestChanged() bool {
	request, err := selection.Parse(a.Subject.Annotations, a.Subject.Namespace).StaticRequest(a.NADKey)
	return a.hasEntry && (err != nil || !request.SameRequest(a.entry.Static))
}

// requestAdvice is the remedy for a request that the controller has not granted.
func (a *attachment) requestAdvice() string {
	const forPrivileges = "ask only for privileges that are granted to the pod's namespace, and that it can use: see docs/guides/appliances.md"
	forAddresses := "ask for a free address of a range that names the pod's namespace, or have an administrator grant one (docs/guides/static-addresses.md)"
	if !a.hasGuest() {
		forAddresses += "; " + finding.RemedyForRollingUpdate
	}
	request, _ := selection.Parse(a.Subject.Annotations, a.Subject.Namespace).StaticRequest(a.NADKey) // nil after an error
	switch {
	case request == nil || request.Appliance == nil:
		return forAddresses
	case len(request.All()) == 0:
		return forPrivileges
	}
	return forAddresses + "; " + forPrivileges
}

// staticLease is checkLease for an attachment that isStatic.
func (a *attachment) staticLease() Result {
	switch {
	case a.stuckAt(evidence.StepAwaitGrant):
		return a.withMissingGrant(a.addFailure())
	case a.stuckAt(evidence.StepClaimStatic) && a.add.Error != "":
		return a.addFailure()
	case !a.entry.Leased().IsValid():
		return pending("the pod doesn't have its static address yet")
	}
	text := a.entry.Leased().String() + " is static"
	if a.entry.DHCP.Answer != nil {
		text += "; OVN answers the guest"
	}
	if ipv6 := a.ipv6(); len(ipv6) > 0 {
		text += "; IPv6: " + strings.Join(podnet.Texts(ipv6), ", ")
	}
	return ok("%s", text)
}

// isStaticOnly reports whether the attachment's network has IPv4 without a DHCP server, or had at the ADD.
func (a *attachment) isStaticOnly() bool {
	return a.entry.DHCP.StaticOnly || a.conf != nil && a.conf.DHCP.StaticOnly()
}

// chosenLease is checkLease for an attachment that isStaticOnly and has requested no static address.
func (a *attachment) chosenLease() Result {
	const request = "request a static address with the annotation " + selection.StaticAnnotation + " (docs/guides/static-addresses.md)"
	wasLeased := a.entry.DHCP.State != "" && !a.entry.DHCP.StaticOnly
	switch {
	case wasLeased && a.hasAddress():
		return warning(podevent.RestartNeeded, "%s, but ipam.ipv4 has become static since the pod was attached", a.lease()).advise(request + "; then " + a.recreate())
	case wasLeased:
		return failed(podevent.RestartNeeded, "the pod has no lease, and ipam.ipv4 has become static since it was attached").advise(request + "; then " + a.recreate())
	case podnet.VMName(a.Subject) == "":
		return failed(podevent.NotAttached, "ipam.ipv4 is static, but the pod has no static IPv4 address").advise(request)
	case a.hasAddress():
		return ok("%s is configured in the guest", a.entry.Leased())
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case a.entry.DHCP.State == "":
		return pending("there is no address yet")
	}
	return a.withoutAddress("check that the guest has an IPv4 address configured, and see the pod's Events; open a range to adoption (docs/guides/import-vms.md), or "+request,
		"ipam.ipv4 is static, but the guest has no accepted static address")
}

// isIPv6Only reports whether the attachment has no IPv4, or will have none.
func (a *attachment) isIPv6Only() bool {
	return a.entry.DHCP.IPv6Only || a.conf != nil && a.conf.DHCP.IPv6Only()
}

// hasLostIPv4 reports whether the network's IPv4 was turned off after the attachment had got such an address.
func (a *attachment) hasLostIPv4() bool {
	return a.isIPv6Only() && !a.entry.DHCP.IPv6Only && a.ipv4().IsValid()
}

// address returns the address that the attachment needs in order to work: that of IPv4, or without IPv4 its first one
// beyond the link. It returns the zero Addr for none.
func (a *attachment) address() netip.Addr {
	if !a.isIPv6Only() {
		return a.ipv4().Addr()
	}
	addrs := a.ipv6()
	if i := slices.IndexFunc(addrs, func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() }); i >= 0 {
		return addrs[i].Addr()
	}
	return netip.Addr{}
}

const checkIPv6Source = "check that a router on the network advertises a prefix for SLAAC, or that a DHCPv6 server answers, and that the node's switch port has the VLAN (docs/guides/ipv6.md)"

// ipv6Lease is checkLease for an attachment that isIPv6Only.
func (a *attachment) ipv6Lease() Result {
	switch {
	case a.stuckAt(evidence.StepAcquireIPv6):
		return a.addFailure()
	case a.entry.DHCP.State == "":
		return pending("there is no address yet")
	case !a.entry.DHCP.IPv6Only && !a.address().IsValid():
		return failed(podevent.IPFamilyTurnedOff, "the pod was attached while the network had IPv4, which OVN now drops, and it has no IPv6 address").advise(a.recreate())
	case !a.entry.DHCP.IPv6Only:
		return warning(podevent.IPFamilyTurnedOff, "the pod was attached while the network had IPv4, which OVN now drops").advise(a.recreate())
	case a.address().IsValid():
		return ok("IPv6 only: %s", strings.Join(podnet.Texts(a.ipv6()), ", "))
	case a.guestIsElsewhere():
		return skipped(guestElsewhere)
	case podnet.VMName(a.Subject) != "":
		return a.withoutAddress("check that the guest has IPv6 enabled; "+checkIPv6Source, "the guest was not yet seen to have an IPv6 address beyond the link")
	}
	return pending("there is no address")
}

// withLeaseCause adds the cause of unanswered requests, as far as one entry or a trace's survey shows it.
func (a *attachment) withLeaseCause(f finding.Finding, p entryproblem.Problem) finding.Finding {
	why := Result{Finding: finding.Finding{Reason: f.Reason, Impact: f.Impact}}.causedBy(a.leaseCauses(p)...)
	if origin, isConsequence := a.originOf(why.Finding); isConsequence && !isRefusedByOwnServer(p) {
		f.Observations = append(f.Observations, finding.Observation{Text: "that follows from " + origin.Reason})
		f.Causes = origin.Causes
		f.Remedies = origin.Remedies
		return f
	}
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
		remedy := fmt.Sprintf("to move the guest to %s, restart its DHCP client or change its static configuration; otherwise %s, "+
			"and delete any declined lease of that address there", offered, reserve)
		return finding.Candidate{Name: finding.OtherAddress.Name, Text: finding.OtherAddress.Text, Remedy: remedy}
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
