// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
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
		return podevent.IsAboutEnforcement(f.Reason) || f.Reason == podevent.DHCPProbeExpired && len(state.Report.WouldDrop) > 0
	})
	if !state.IsFull() {
		return findings
	}
	full := a.newFinding(podevent.TooManyAddresses, audit.FullMessage())
	full.Impact = finding.Advice
	return append(findings, full)
}

// withMissingLease adds the finding about a lease that is lost or has never come, unless an Event explains it already.
func (a *attachment) withMissingLease(findings []finding.Finding) []finding.Finding {
	d := a.entry.DHCP
	isVM := podnet.VMName(a.Subject) != ""
	reason, observation := podevent.DHCPLeaseLost, "the lease was lost, and no DHCP server has granted a new one"
	switch {
	case a.hasUsableAddress(), d.StaticOnly:
		return findings
	case d.IPv6Only && (isVM || d.State == "" || len(a.ipv6()) > 0):
		return findings
	case d.IPv6Only:
		observation = "the pod has lost its IPv6 addresses, and no router or DHCPv6 server has provided a new one"
	case d.State != podnet.StateLost:
		return findings
	case d.NeverLeased, hasReason(findings, podevent.StartedWithoutLease): // Older daemons say that only in an Event.
		reason, observation = podevent.StartedWithoutLease, "the virtual machine has started without a lease, and no DHCP server has granted one yet"
	}
	if hasReason(findings, reason) {
		return findings
	}
	return append(findings, a.newFinding(reason, observation))
}
