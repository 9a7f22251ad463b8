// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
	const (
		forAddresses  = "ask for a free address of a range that names the pod's namespace, or have an administrator grant one (docs/guides/static-addresses.md); " + finding.RemedyForRollingUpdate
		forPrivileges = "ask only for privileges that are granted to the pod's namespace, and that it can use: see docs/guides/appliances.md"
	)
	request, _ := selection.Parse(a.Subject.Annotations, a.Subject.Namespace).StaticRequest(a.NADKey) // nil after an error
	switch {
	case request == nil || request.Appliance == nil:
		return forAddresses
	case len(request.All()) == 0:
		return forPrivileges
	}
	return forAddresses + "; " + forPrivileges
}

// staticLease is lookAtLease for an attachment that isStatic.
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
