// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Audit describes an attachment that a NetworkGrant puts into audit mode.
type Audit struct {
	// State says whether the workload is ready for port security to be enforced.
	State string `json:"state"`
	// WouldDrop has the reasons for which port security would have dropped frames lately. The trace command explains them.
	WouldDrop []string `json:"wouldDrop,omitempty"`
}

// Values of Audit.State.
const (
	// AuditPending means that port security is still enforced, because the node has not begun audit mode.
	AuditPending = "pending"
	// AuditWatching means that the node has found nothing, but has just begun, or has not seen the guest use an address.
	AuditWatching = "watching"
	AuditReady    = "ready"
	AuditNotReady = "not-ready"
)

// setAudit describes an attachment's audit mode, and removes the problems that don't apply in it.
func (a *Attachment) setAudit(state audit.State) {
	if state.Grant == nil {
		return
	}
	if state.Report == nil {
		a.Audit = &Audit{State: AuditPending}
		return
	}
	a.Problems = slices.DeleteFunc(a.Problems, func(p Problem) bool { return podevent.IsAboutEnforcement(p.Reason) })
	if state.IsFull() {
		a.Problems = append(a.Problems, Problem{Reason: podevent.TooManyAddresses, Message: audit.FullMessage(), Advisory: true})
	}
	switch {
	case len(state.Report.WouldDrop) > 0:
		a.Audit = &Audit{State: AuditNotReady, WouldDrop: state.Report.WouldDrop}
		a.Problems = slices.DeleteFunc(a.Problems, func(p Problem) bool { return p.Reason == podevent.DHCPProbeExpired })
	case state.Report.Observed && a.PortSecurity == SecurityAddress:
		a.Audit = &Audit{State: AuditReady}
	default:
		a.Audit = &Audit{State: AuditWatching}
	}
}

// usesUnlistedAddress reports whether a guest in audit mode is active with what port security wouldn't allow, such as a static
// address that is not granted. It then needs no address that the entry lists.
func (a Attachment) usesUnlistedAddress() bool {
	return a.VM != "" && a.Audit != nil && a.Audit.State == AuditNotReady
}
