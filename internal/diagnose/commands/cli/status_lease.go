// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// An entry says bound until the node daemon writes that the lease is lost, and it doesn't show the renewals of a short lease. So
// once the recorded end has passed, only a working daemon vouches for the lease.

// checkLeaseEnd withdraws the claim that a lease is bound if it may have ended without a report.
func (l *lister) checkLeaseEnd(networks podnet.Networks, a *status.Attachment) {
	e, _, err := networks.Entry(a.Network)
	if err != nil || !leaseend.HasPassed(time.Now(), e.DHCP) {
		return
	}
	if a.VM == "" && leaseend.AreRenewalsWritten(e.DHCP) || l.daemons().MayHaveStaleEntries(a.Node) {
		a.DoubtLease()
	}
	if l.local == nil {
		return
	}
	if answer := l.local.ask(l.ctx, l.local.dir.NodeSocket(a.Node)); answer.IsSilent {
		a.DoubtLease()
		node := finding.Subject{Kind: finding.Node, Name: a.Node, Node: a.Node}
		why := fmt.Sprintf("the daemon of node %s does not answer, so the lease may have ended: %v", a.Node, answer.Err)
		a.AddFindings([]finding.Finding{assess.RiskOf(node, podevent.NodeDaemonNotReady, why)})
	}
}
