// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ObjectProblem is what the controller has found wrong with an object that is no pod.
type ObjectProblem struct {
	// Kind is the object's kind in the Kubernetes API.
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	// Reason and Message are those of the object's Event.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Network is the key of a NAD that the object is meant for, and Segment is that NAD's. Each is "" if it is unknown.
	Network string `json:"network,omitempty"`
	Segment string `json:"segment,omitempty"`
}

// OfObject returns the finding about an object's problem. It is never an outage, because a mistake in an object doesn't show
// that traffic is lost. A workload that can't start because of it has a finding of its own.
func OfObject(p ObjectProblem) finding.Finding {
	subject := finding.Subject{Kind: p.subjectKind(), Namespace: p.Namespace, Name: p.Name, Network: p.Network, Segment: p.Segment}
	if subject.Kind == finding.Node {
		subject.Node = p.Name
	}
	return finding.Finding{Subject: subject, Reason: p.Reason, Impact: p.impact(), Observations: []finding.Observation{{Text: p.Message}}}
}

func (p ObjectProblem) subjectKind() finding.Kind {
	switch {
	case p.Kind == "NetworkGrant", p.Reason == podevent.InvalidGrant, p.Reason == podevent.UnknownNamespace:
		return finding.Grant // The annotation of a user-defined network grants ranges too.
	case p.Kind == "MultiNetworkPolicy", p.Kind == "NetworkQoS", p.Kind == "Namespace":
		return finding.Policy // A namespace configures only the logging of its policies.
	case p.Kind == "Node":
		return finding.Node
	}
	return finding.Network
}

// impact is Advice if the object does its job in spite of the problem.
func (p ObjectProblem) impact() finding.Impact {
	switch p.Reason {
	case podevent.UnknownNetworkConfigKey, podevent.UnknownNamespace, podevent.InvalidACLLogging:
		return finding.Advice
	}
	return finding.AtRisk
}
