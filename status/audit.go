// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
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

// setAudit describes an attachment's audit mode.
func (a *Attachment) setAudit(state audit.State) {
	if state.Grant == nil {
		return
	}
	if state.Report == nil {
		a.Audit = &Audit{State: AuditPending}
		return
	}
	switch {
	case len(state.Report.WouldDrop) > 0:
		a.Audit = &Audit{State: AuditNotReady, WouldDrop: state.Report.WouldDrop}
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
