// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// PortUse says how far an attachment's port lets it use an address.
type PortUse int

// These are the uses of a port.
const (
	// PortUnconfirmed stands for an address that is missing, contested, or not yet seen in use.
	PortUnconfirmed PortUse = iota
	PortPinned
	// PortStripped means that the node has taken the last address from a pod's interface.
	PortStripped
	PortDisabled
)

// AttachmentVerdict combines the node's measurement of an attachment's segment with what is known about the attachment itself.
func AttachmentVerdict(measured sitereport.Verdict, use PortUse, findings []finding.Finding) sitereport.Verdict {
	switch {
	case use == PortDisabled:
		return sitereport.Unknown
	case use == PortStripped, slices.ContainsFunc(findings, CutsOff):
		return sitereport.Unreachable
	case measured != sitereport.Reachable, use != PortPinned, hasReason(findings, podevent.PortNotBound):
		return sitereport.Unknown
	}
	return sitereport.Reachable
}
