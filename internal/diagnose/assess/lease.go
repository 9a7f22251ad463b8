// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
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
	return isRecorded || slices.ContainsFunc(a.Events, func(e string) bool { return podevent.ParseProblem(e).Reason == reason })
}

func (a *attachment) onStoredLease() bool {
	return a.Node != nil && a.Node.Lease != nil && a.Node.Lease.Stored
}

// lookAtLease looks at the result of the pod's own requests. It starts from the findings that status has.
func lookAtLease(a *attachment) Result {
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
	case a.onStoredLease():
		return warning(podevent.StartedOnStoredLease, "%s; the virtual machine has started on this stored lease, and no DHCP server was seen to confirm it", a.lease()).
			advise("make sure that the DHCP server answers before the lease ends")
	case d.Answer != nil && !d.Expires.IsZero() && !a.now.Before(d.Answer.End(d.Expires)):
		return warning(podevent.DHCPRenewalUnanswered, "%s; the lease was not renewed in time", a.lease()).
			advise("check that the DHCP server is running").withImpact(finding.AtRisk)
	case a.Node != nil && a.Node.Add != nil && a.Node.Add.Leased >= forwardingDelay:
		return warning(podevent.FirstLeaseSlow, "%s, but the first lease took %v", a.lease(), a.Node.Add.Leased.Round(time.Second)).
			advise("nothing if the network or its server was repaired meanwhile; otherwise " + a.layout.hints().slowLease)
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
