// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package finding has the form in which we tell an operator that something is wrong, and prints it. Only package assess
// creates findings. Their JSON is part of the output of status and trace, so its fields and values are public.
package finding

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Finding is one thing that is wrong with one subject.
type Finding struct {
	Subject Subject `json:"subject"`
	// Reason is for programs. Events and metrics use the same reasons.
	Reason string `json:"reason"`
	Impact Impact `json:"impact"`
	// Dependency names the dependency of a daemon that has failed, if that is the fault.
	Dependency string `json:"dependency,omitempty"`
	// Observations are what was seen, the decisive one first. They contain no guess.
	Observations []Observation `json:"observations"`
	// Causes are the faults that fit all observations, the likeliest first. There are none if the observation is itself the cause.
	Causes []Cause `json:"causes,omitempty"`
	// Remedies are alternatives. Among those for one cause, the least disruptive comes first.
	Remedies []Remedy `json:"remedies,omitempty"`
}

// Kind is the kind of a subject.
type Kind string

// These are the kinds of subjects.
const (
	Workload Kind = "workload" // one attachment of a pod or VM
	Segment  Kind = "segment"  // a VLAN or overlay, as one node sees it
	Node     Kind = "node"
	Network  Kind = "network"
	Policy   Kind = "policy"
	Grant    Kind = "grant"
	// Daemon is only in the output of health, for a fault of a daemon's pods that belongs to no single node.
	Daemon Kind = "daemon"
	// Installation is only in the output of health, for a fault of the objects that the manifests have beside the daemons.
	Installation Kind = "installation"
	// Start is only in the metric, so that alerts can tell a workload that can't start from one that has lost its network.
	Start Kind = "start"
)

// Subject is what a finding is about. Fields that don't apply to its kind, or are unknown, are empty.
type Subject struct {
	Kind Kind `json:"kind"`
	// Namespace and Name are those of the pod, NAD, policy or grant.
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	Node      string `json:"node,omitempty"`
	// Network is the NAD key.
	Network string `json:"network,omitempty"`
	// Segment names the physical network and VLAN, or the layer2 network.
	Segment string `json:"segment,omitempty"`
}

// Impact says what a finding means for workloads.
type Impact string

// These are the impacts.
const (
	// Outage means that traffic was seen to be lost, or that a workload can't start.
	Outage Impact = "outage"
	// AtRisk means that traffic passes, but will stop or is unprotected unless somebody acts.
	AtRisk Impact = "at-risk"
	// Advice means that no harm is known.
	Advice Impact = "advice"
)

var worstFirst = []Impact{Outage, AtRisk, Advice}

// SortByImpact puts the worst findings first, and otherwise keeps their order.
func SortByImpact(findings []Finding) {
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return cmp.Compare(slices.Index(worstFirst, a.Impact), slices.Index(worstFirst, b.Impact))
	})
}

// Observation is something that was seen.
type Observation struct {
	Text string `json:"text"`
	// Time is when it was last seen, and Since when it was first seen. Each is zero if it is unknown.
	Time  time.Time `json:"time,omitzero"`
	Since time.Time `json:"since,omitzero"`
}

// Cause is a fault that would explain the observations.
type Cause struct {
	// Name is for programs, and doesn't change.
	Name string `json:"name"`
	Text string `json:"text"`
}

// UnknownCause is the only cause of a finding if no known one fits. The remedy then says what to look at next.
var UnknownCause = Cause{Name: "unknown", Text: "cause unknown"}

// LikeliestCause returns a finding's first cause, unless it has none or that is UnknownCause.
func (f Finding) LikeliestCause() (cause Cause, isKnown bool) {
	if len(f.Causes) == 0 {
		return Cause{}, false
	}
	return f.Causes[0], f.Causes[0] != UnknownCause
}

// Remedy is one way to end a finding: changes to apply to the cluster, or else a step for a person.
type Remedy struct {
	// Name is for programs. Every remedy with Changes has one, and a test that applies it.
	Name string `json:"name,omitempty"`
	// Text says what to do, or what the changes do and what to check before applying them.
	Text string `json:"text"`
	// Cause is the name of the cause that the remedy is for, if the finding has several.
	Cause   string   `json:"cause,omitempty"`
	Changes []Change `json:"changes,omitempty"`
	// NeedsRestart says that the changes take effect only when the VM is restarted, or the pod is recreated.
	NeedsRestart bool `json:"needsRestart,omitempty"`
}

// Change has either an object for "kubectl apply", or a patch.
type Change struct {
	Object map[string]any `json:"object,omitempty"`
	Patch  *Patch         `json:"patch,omitempty"`
}

// Patch is a JSON merge patch for an object, as "kubectl patch --type merge" takes it.
type Patch struct {
	APIVersion string         `json:"apiVersion"`
	Kind       string         `json:"kind"`
	Namespace  string         `json:"namespace,omitempty"`
	Name       string         `json:"name"`
	Merge      map[string]any `json:"merge"`
}

// IsObjectName reports whether a text can be the name in a Patch. The API server doesn't validate the names in owner
// references and annotations, so a tenant can put a flag there.
func IsObjectName(name string) bool { return len(validation.IsDNS1123Subdomain(name)) == 0 }

// These are the names of the remedies for an ADD that was refused for what the pod asks for.
const (
	CorrectRequest   = "correct-request"
	UseSharedNetwork = "use-shared-network"
)

// RemedyForRollingUpdate is for a pod that asks for something which only one pod can have. The old pod would never make room.
const RemedyForRollingUpdate = "if a rolling update has started the pod beside its predecessor, set the Deployment's strategy.type to Recreate"

// These are the places that a trace checks. Their values are public.
const (
	PlacePod         = "pod"
	PlaceNetwork     = "network"
	PlaceMapping     = "bridge mapping"
	PlacePortLimit   = "port limit"
	PlaceInterface   = "interface"
	PlaceSouthbound  = "southbound database"
	PlacePort        = "logical port"
	PlaceBinding     = "binding"
	PlaceGatewayNode = "gateway node"
	PlaceAddress     = "address"
	PlaceCheck       = "CNI CHECK"
	PlaceFilters     = "node filters"
	PlaceBandwidth   = "bandwidth"
	PlaceNodePorts   = "node ports"
	PlaceCall        = "CNI call"
	PlaceServer      = "DHCP server"
	PlaceLease       = "lease"
	PlaceSecurity    = "port security"
	PlaceDaemon      = "node daemon"
	PlaceVSwitch     = "Open vSwitch"
	PlaceController  = "controller"
	PlaceNorthbound  = "northbound database"
	PlaceGateway     = "gateway"
	PlaceMTU         = "MTU"
	PlaceHop         = "next hop"
	PlaceScope       = "scope"
	PlaceRouter      = "IPv6 router"
	PlaceUplink      = "uplink MTU"
	PlaceTunnel      = "tunnel MTU"
	PlaceUnicast     = "unicast"
	PlaceDrops       = "dropped frames"
	PlaceAudit       = "audit mode"
)
