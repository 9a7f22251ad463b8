// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Values of Attachment.Reachability.
const (
	Reachable   = string(sitereport.Reachable)
	Unreachable = string(sitereport.Unreachable)
	// ReachabilityUnknown means that nothing has been observed that shows either.
	ReachabilityUnknown = string(sitereport.Unknown)
)

// reachability combines the node's measurement of the attachment's segment with what is known about the attachment itself.
func (a Attachment) reachability(measured sitereport.Report) string {
	switch {
	case a.PortSecurity == SecurityDisabled:
		return ReachabilityUnknown
	case slices.ContainsFunc(a.Findings, assess.CutsOff):
		return Unreachable
	case a.VM == "" && a.Lease == podnet.StateLost && len(a.IPv6) == 0: // the node has taken the address from the interface
		return Unreachable
	case measured.Verdict != sitereport.Reachable, a.PortSecurity != SecurityAddress, !a.hasAddress(), a.has(podevent.PortNotBound):
		return ReachabilityUnknown
	}
	return Reachable
}

// AddDaemonProblems adds the problems of the daemons that serve the attachment. Their last measurement may then be out of date.
func (a *Attachment) AddDaemonProblems(problems []Problem) {
	a.Problems = append(a.Problems, problems...)
	if len(problems) > 0 && a.Reachability == Reachable {
		a.Reachability = ReachabilityUnknown
	}
}
