// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"path"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OfObject returns the finding about an object's problem. It is never an outage, because a mistake in an object doesn't show
// that traffic is lost. A workload that can't start because of it has a finding of its own.
func OfObject(p evidence.ObjectProblem) finding.Finding {
	subject := finding.Subject{Kind: p.SubjectKind(), Namespace: p.Namespace, Name: p.Name, Network: p.Network, Segment: p.Segment}
	if subject.Kind == finding.Node {
		subject.Node = p.Name
	}
	seen := finding.Observation{Text: p.Kind + " " + path.Join(p.Namespace, p.Name) + ": " + p.Message}
	return finding.Finding{Subject: subject, Reason: p.Reason, Impact: objectImpact(p), Observations: []finding.Observation{seen},
		Remedies: []finding.Remedy{{Text: objectRemedy(p)}}}
}

// objectImpact is Advice if the object does its job in spite of the problem.
func objectImpact(p evidence.ObjectProblem) finding.Impact {
	if finding.RowOf(p.Reason).Impact == finding.Advice {
		return finding.Advice
	}
	return finding.AtRisk
}

// objectResults returns a warning for each problem of a policy or grant that may be meant for the attachment.
func (a *attachment) objectResults() (results []Result) {
	if a.Controller == nil {
		return nil
	}
	for _, p := range a.Controller.ObjectProblems {
		r := Result{Place: string(p.SubjectKind()), Verdict: Warning, Finding: OfObject(p)}
		if lacksNetwork(p) {
			r.Remedies[0].Text = "if the policy is meant for this network, name " + podnet.NADName(a.NADKey) + " in its annotation " + policyFor
		}
		if closed := directionsClosedBy(p, a.Controller.Policies); len(closed) > 0 {
			r = r.withImpact(finding.Outage).alsoSeen("it selects this pod, and no other policy allows any %s", strings.Join(closed, " or "))
		}
		results = append(results, r)
	}
	return results
}

// isAboutObject reports whether a result is one of objectResults, and so no consequence of another.
func (r Result) isAboutObject() bool {
	return r.Subject.Kind == finding.Policy || r.Subject.Kind == finding.Grant
}

const policyFor = "k8s.v1.cni.cncf.io/policy-for"

// lacksNetwork reports whether a policy's problem is that it names no usable NAD.
func lacksNetwork(p evidence.ObjectProblem) bool {
	return p.Reason == podevent.NetworkUnusable || p.Reason == podevent.InvalidPolicy && p.Network == ""
}

// objectRemedy returns a step for a person, and no patch: only the author knows which network is meant, and a policy that comes
// into force on the wrong one cuts workloads off.
func objectRemedy(p evidence.ObjectProblem) string {
	switch {
	case p.Reason == podevent.NetworkUnusable:
		return "correct the annotation " + policyFor + ", or create or correct the NAD that it names"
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
