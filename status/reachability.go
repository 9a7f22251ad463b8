// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Values of Attachment.Reachability.
const (
	Reachable   = string(sitereport.Reachable)
	Unreachable = string(sitereport.Unreachable)
	// ReachabilityUnknown means that nothing has been observed that shows either.
	ReachabilityUnknown = string(sitereport.Unknown)
)

func (a Attachment) reachability(measured sitereport.Report) string {
	return string(assess.AttachmentVerdict(measured.Verdict, a.portUse(), a.Findings))
}

func (a Attachment) portUse() assess.PortUse {
	switch {
	case a.PortSecurity == SecurityDisabled:
		return assess.PortDisabled
	case a.VM == "" && a.Lease == podnet.StateLost && len(a.IPv6)+len(a.VirtualIPs) == 0:
		return assess.PortStripped
	case a.PortSecurity == SecurityAddress && a.hasAddress():
		return assess.PortPinned
	}
	return assess.PortUnconfirmed
}

// AddDaemonProblems adds the problems of the daemons that serve the attachment. Their last measurement may then be out of date.
func (a *Attachment) AddDaemonProblems(problems []Problem) {
	a.Problems = append(a.Problems, problems...)
	if len(problems) > 0 && a.Reachability == Reachable {
		a.Reachability = ReachabilityUnknown
	}
}
