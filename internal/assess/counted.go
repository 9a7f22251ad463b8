// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These rules are for the findings that a node counts for the alerts.

// WithoutConsequences returns the findings of an attachment without those that follow from its broken interface. A pod that sets its own link
// down loses its lease too, and that must not count as a fault of the DHCP server.
func WithoutConsequences(findings []finding.Finding) []finding.Finding {
	isBroken := func(f finding.Finding) bool {
		return f.Reason == podevent.InterfaceBroken && f.Impact == finding.Outage
	}
	if !slices.ContainsFunc(findings, isBroken) {
		return findings
	}
	consequences := []string{podevent.RenewalNotSent, podevent.DHCPRenewalUnanswered, podevent.DHCPLeaseOverdue, podevent.DHCPLeaseLost}
	return slices.DeleteFunc(slices.Clone(findings), func(f finding.Finding) bool { return slices.Contains(consequences, f.Reason) })
}

// OfUnreadyDaemon returns the finding of a node daemon that runs, but knows why it can't serve the node's workloads.
func OfUnreadyDaemon(node string, why error) finding.Finding {
	return riskOf(finding.Subject{Kind: finding.Node, Name: node, Node: node}, podevent.NodeDaemonNotReady, why.Error())
}

func riskOf(subject finding.Subject, reason, observation string) finding.Finding {
	return finding.Finding{Subject: subject, Reason: reason, Impact: finding.AtRisk, Observations: []finding.Observation{{Text: observation}}}
}
