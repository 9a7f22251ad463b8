// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These rules are for the findings that a node counts for the alerts.

// OfUnreadyDaemon returns the finding of a node daemon that runs, but knows why it can't serve the node's workloads.
func OfUnreadyDaemon(node string, why error) finding.Finding {
	return RiskOf(finding.Subject{Kind: finding.Node, Name: node, Node: node}, podevent.NodeDaemonNotReady, why.Error())
}

// RiskOf returns a risk with one observation.
func RiskOf(subject finding.Subject, reason, observation string) finding.Finding {
	return finding.Finding{Subject: subject, Reason: reason, Impact: finding.AtRisk, Observations: []finding.Observation{{Text: observation}},
		Remedies: []finding.Remedy{{Text: finding.RowOf(reason).Step()}}}
}

// LacksLease reports whether an attachment has an outage because no DHCP server grants it a lease.
func LacksLease(r Record) bool {
	return slices.ContainsFunc(finding.WithoutConsequences(Recorded(r)), func(f finding.Finding) bool {
		return f.Impact == finding.Outage && finding.RowOf(podevent.DHCPServerSilent).Explains(finding.RowOf(f.Reason))
	})
}
