// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package objectrules turns the problem of a NAD, policy, grant or other object into a finding. The controller counts these
// findings and the commands print them. It is the only rule outside internal/diagnose, which the controller must not import.
package objectrules

import (
	"path"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// PolicyFor is the annotation in which a MultiNetworkPolicy names its NADs.
const PolicyFor = "k8s.v1.cni.cncf.io/policy-for"

// OfObject returns the finding about an object's problem. It is never an outage, because a mistake in an object doesn't show
// that traffic is lost. A workload that can't start because of it has a finding of its own.
func OfObject(p evidence.ObjectProblem) finding.Finding {
	subject := finding.Subject{Kind: p.SubjectKind(), Namespace: p.Namespace, Name: p.Name, Network: p.Network, Segment: p.Segment}
	if subject.Kind == finding.Node {
		subject.Node = p.Name
	}
	seen := finding.Observation{Text: p.Kind + " " + path.Join(p.Namespace, p.Name) + ": " + p.Message}
	return finding.Finding{Subject: subject, Reason: p.Reason, Impact: impactOf(p), Observations: []finding.Observation{seen},
		Remedies: []finding.Remedy{{Text: remedyFor(p)}}}
}

// impactOf is Advice if the object does its job in spite of the problem.
func impactOf(p evidence.ObjectProblem) finding.Impact {
	if finding.RowOf(p.Reason).Impact == finding.Advice {
		return finding.Advice
	}
	return finding.AtRisk
}

// remedyFor returns a step for a person, and no patch: only the author knows which network is meant, and a policy that comes
// into force on the wrong one cuts workloads off.
func remedyFor(p evidence.ObjectProblem) string {
	switch {
	case p.Reason == podevent.NetworkUnusable:
		return "correct the annotation " + PolicyFor + ", or create or correct the NAD that it names"
	case p.Reason == podevent.InvalidPolicy:
		return "correct the policy"
	case p.Reason == podevent.InvalidAnnotation:
		return "recreate the pods that were attached without IPAM"
	case p.Reason == podevent.InvalidGrant:
		return "have a cluster administrator correct it; until then it grants nothing new, and running workloads keep what they have"
	case p.Reason == podevent.UnknownNamespace:
		return "have a cluster administrator correct the name, if this namespace is meant"
	}
	return finding.RowOf(p.Reason).Step()
}
