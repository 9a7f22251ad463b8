// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package migrate is the home of the migrations of a pod's annotation. An entry has no format number, so a step goes by what the
// entry lacks. Each step names the last format that needs it. The formats are listed in docs/development/compatibility.md.
//
// Both daemons keep the fields that they don't own, and write only what differs from what they have read. So a step is for the
// code that decides by a value, and not for the code that writes it.
//
// These differences can't be made up from the entry alone, so they are handled elsewhere:
//
//   - Format 2 has no nic, which names a VM's link. netdef.Networks.linkOf takes the link from the NAD. A node has only its own
//     NAD, so podapi's inheritNIC leaves the decision to the controller, and addplan's chooseNetConf goes by the node's bridges.
//   - Format 2 has no dhcp.renews. leaseend.Of then takes dhcp.expires for a lower bound, as it does today for a guest whose
//     exchanges were not seen.
//   - Format 4 has no dhcp.source, which only the node knows. See hasUnknownDHCPSource in switchrows.
//   - Format 6 has no audit_report.findings, and so no times. Package auditing lets such a finding end after undatedLifetime.
//   - Format 6 has no uplink after an edit of the network. Package portrows finds the edit by comparing nic with the NAD.
//   - Format 7 has no dhcp.renewal.refusal in the copy for a migration's target. Package podapi then takes the lease's server
//     for the one that has refused (entry.go).
package migrate

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// NodeProblem returns a problem that a node daemon of any format has written in today's format. peer is the workload's gateway or
// next hop.
func NodeProblem(p entryproblem.Problem, peer netip.Addr) entryproblem.Problem {
	return withAtRiskOfFormat9(withSilentPeerOfFormat7(p, peer))
}

// withSilentPeerOfFormat7 names a gateway that used to answer. Up to format 7, only the cause said that it did.
func withSilentPeerOfFormat7(p entryproblem.Problem, peer netip.Addr) entryproblem.Problem {
	if p.Reason == podevent.GatewaySilent && p.Causes == finding.GatewayDown.Name && !p.SilentPeer.IsValid() {
		p.SilentPeer = peer
	}
	return p
}

// withAtRiskOfFormat9 marks a lease whose server another one contradicts as a risk. Format 9 recorded that as an outage.
func withAtRiskOfFormat9(p entryproblem.Problem) entryproblem.Problem {
	if p.Reason == podevent.DHCPServersDiffer && p.Server.IsValid() {
		p.AtRisk = true
	}
	return p
}
