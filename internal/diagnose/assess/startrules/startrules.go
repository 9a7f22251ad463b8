// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package startrules decides which findings a node counts for the workloads that can't start.
package startrules

import (
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// FailedStart is what a node knows about a workload whose last ADD has failed, or has long been waiting for a lease.
type FailedStart struct {
	Subject finding.Subject
	// Reason is that of the ADD's finding, or "" if the ADD has ended before it could find anything out.
	Reason string
	// Since is when its first ADD failed, and Time when the last one did.
	Since, Time time.Time
	// InvalidRequest says that the ADD failed because of what the pod or its NAD asks for.
	InvalidRequest bool
	// LacksLease says that no DHCP server has granted the ADD a lease.
	LacksLease bool
	// IgnoredBy is a DHCP server that has answered others meanwhile, or the zero Addr.
	IgnoredBy netip.Addr
	// Overtaken says that another ADD on the segment has begun since then, and has succeeded.
	Overtaken bool
	// NetworkHasWorked says that a workload of the node has had a lease with the same NAD and segment, so neither is mistyped.
	NetworkHasWorked bool
}

// mayConcernAll reports whether nothing shows that the cause of a failure lies in the workload itself.
func (s FailedStart) mayConcernAll() bool {
	return !s.InvalidRequest && !s.IgnoredBy.IsValid() && !s.Overtaken
}

// OfFailedStarts returns what the metric counts for the workloads of a node that can't start. Each counts under its own reason
// with the kind finding.Start, and under the reason on which its alert is built.
func OfFailedStarts(starts []FailedStart) []finding.Finding {
	blocked := blockedSegments(starts)
	var findings []finding.Finding
	for _, s := range starts {
		reason := podevent.FailedCreatePodSandBox
		if s.mayConcernAll() && blocked[s.Subject.Segment] {
			reason = podevent.NoWorkloadStarts
		}
		findings = append(findings, finding.Finding{Subject: s.Subject, Reason: reason, Impact: finding.Outage})
		if s.Reason != "" {
			s.Subject.Kind = finding.Start
			findings = append(findings, finding.Finding{Subject: s.Subject, Reason: s.Reason, Impact: finding.Outage})
		}
	}
	return findings
}

// blockedSegments returns the segments on which no workload starts, and one tenant's typo can't be the cause. Any number of
// replicas can share a mistyped VLAN, and a single workload may just be unknown to the DHCP server. So it takes workloads of
// several namespaces, or several workloads on a network that has worked.
func blockedSegments(starts []FailedStart) map[string]bool {
	namespaces := map[string]sets.Set[string]{}
	onWorkingNetwork := map[string]int{}
	blocked := map[string]bool{}
	for _, s := range starts {
		if !s.mayConcernAll() {
			continue
		}
		segment := s.Subject.Segment
		if namespaces[segment] == nil {
			namespaces[segment] = sets.New[string]()
		}
		namespaces[segment].Insert(s.Subject.Namespace)
		if s.NetworkHasWorked {
			onWorkingNetwork[segment]++
		}
		blocked[segment] = namespaces[segment].Len() > 1 || onWorkingNetwork[segment] > 1
	}
	return blocked
}
