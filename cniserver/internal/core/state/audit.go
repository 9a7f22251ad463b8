// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import "net/netip"

// AuditPhase says how far audit mode applies to an attachment. It is empty for one that never had it.
type AuditPhase string

const (
	// AuditGuarded means that port security is enforced, but that the node's rules don't rely on it. That comes before audit
	// mode, and stays after it, because the node can't tell when OVN has closed the port again.
	AuditGuarded AuditPhase = "guarded"
	// AuditActive means that the port may send from any address.
	AuditActive AuditPhase = "active"
)

// IsAudited reports whether the attachment is in audit mode.
func (a Attachment) IsAudited() bool { return a.Audit == AuditActive }

// MayLackPortSecurity reports whether the attachment is, was or is about to be in audit mode.
func (a Attachment) MayLackPortSecurity() bool { return a.Audit != "" }

// MaySendIPv6 reports whether OVN may let any IPv6 from the attachment pass.
func (a Attachment) MaySendIPv6() bool { return a.IPv6 != nil || a.MayLackPortSecurity() }

// NodeAddresses are the addresses of all nodes, as far as they matter on one VLAN. Each list is sorted.
type NodeAddresses struct {
	MACs []string
	// OnVLAN are the IP addresses that no workload can get there. MaybeOnVLAN are those that the site's switches could join to it.
	OnVLAN, MaybeOnVLAN []netip.Addr
}
