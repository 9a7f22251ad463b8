// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// parts is a set of the things that a workload depends on. The table of reasons says which of them a fault breaks, and from
// which it can follow.
type parts uint

const (
	anyPart       parts = 1 << iota // marks a symptom that almost every fault can have
	theNAD                          // that a ClusterUserDefinedNetwork should create
	theNodeObject                   // without which no pod on the node can be asked, and the node's zone is empty
	theDaemon                       // of the node, which also installs the CNI plugin
	theADD                          // of the CNI plugin
	theEntry                        // in the pod's annotation, which tells OVN the addresses to allow
	theUpdates                      // of OVN, which a port that works can do without
	thePort                         // the logical port and its binding
	theRow                          // of the logical port, without which OVN doesn't install the Open vSwitch port
	theInterface
	theUplink
	theVLAN
	theGateway
	theServer
	theAddress
	theIdentity // that no other workload is taken for this one

	onTheNode = thePort | theInterface | theUplink
	theWay    = theVLAN | theGateway                // from the node to the DHCP server
	everyPart = ^(anyPart | theNAD | theNodeObject) // what a node takes with it when it goes down
)

// row returns the row of a finding's reason, adjusted to what else the finding says.
func (f Finding) row() Row {
	row := RowOf(f.Reason)
	switch {
	case f.Reason == podevent.NodeDaemonNotReady && f.Dependency == string(dependency.StateDirectory),
		f.Reason == podevent.NodeNotReady && f.Impact != Outage: // The daemon still serves the running workloads.
		row.breaks = anyPart
	case f.Reason == podevent.NodeDaemonNotReady && f.Dependency == string(dependency.Node):
		row.breaks = theNodeObject | theEntry | thePort
	case f.Reason == podevent.NodeDaemonNotReady && f.Dependency != "": // The daemon runs, but can't keep the entries up to date.
		row.breaks = theEntry | thePort
	case row.Place == PlaceAddress, row.Place == PlaceDrops:
		row.followsFrom |= theEntry
	case len(f.Causes) > 0 && f.Causes[0].isAmong(runningServerCauses):
		row.followsFrom &^= theGateway
	}
	return row
}

// Explains reports whether a fault with this reason can cause one with another.
func (r Row) Explains(effect Row) bool {
	return r.Reason != effect.Reason && r.breaks != 0 && (r.breaks|anyPart)&effect.followsFrom != 0
}

// Origin returns the finding from which f follows, among others about the same attachment or node. A finding explains nothing
// that is worse than itself, so leaving consequences out never hides an outage.
func (f Finding) Origin(others []Finding) (origin Finding, isConsequence bool) {
	for _, other := range others {
		if other.isAsBadAs(f) && (other.row().Explains(f.row()) || f.repeats(other)) {
			return other, true
		}
	}
	return Finding{}, false
}

// IsEvidenceOf reports whether f follows from the fault of a daemon or of one of its dependencies, and so shows what harm that
// fault does. It is Origin without regard to impacts, and without the symptoms that fit any fault.
func (f Finding) IsEvidenceOf(fault Finding) bool {
	return fault.row().breaks&f.row().followsFrom&^anyPart != 0 || f.repeats(fault)
}

// repeats reports whether f is a workload's report of the same fault of its segment or node.
func (f Finding) repeats(other Finding) bool {
	isWider := other.Subject.Kind != Workload && (other.Subject.Kind != Segment || other.Subject.Network == f.Subject.Network)
	return f.Reason == other.Reason && f.Subject.Kind == Workload && isWider
}

func (f Finding) isAsBadAs(other Finding) bool {
	return f.Impact == Outage || f.Impact == AtRisk && other.Impact != Outage
}

// WithoutConsequences returns those findings about one attachment that follow from no other. Of two that explain each other,
// the first remains. A consequence has the causes of its origin, so a finding with its own remains too.
func WithoutConsequences(findings []Finding) []Finding {
	roots := slices.Clone(findings)
	for i, f := range slices.Backward(findings) {
		hasOtherCauses := func(other Finding) bool { return len(f.Causes) > 0 && !slices.Equal(other.Causes, f.Causes) }
		if _, isConsequence := f.Origin(slices.DeleteFunc(slices.Clone(roots), hasOtherCauses)); isConsequence {
			roots = slices.Delete(roots, i, i+1)
		}
	}
	return roots
}

// PutCausesFirst moves each finding before those that can follow from it, and otherwise keeps the order. The findings may be
// about different subjects. Two that explain each other stay as they are.
func PutCausesFirst(findings []Finding) {
	candidates := possibleCauses(findings)
	given := slices.Clone(findings)
	isVisited := make([]bool, len(given))
	sorted := findings[:0]
	var visit func(int)
	visit = func(i int) {
		if isVisited[i] {
			return
		}
		isVisited[i] = true
		for _, j := range candidates[given[i].Reason] {
			if !isVisited[j] && given[j].isAsBadAs(given[i]) && given[j].reaches(given[i].Subject) {
				visit(j)
			}
		}
		sorted = append(sorted, given[i])
	}
	for i := range given {
		visit(i)
	}
}

// possibleCauses returns, for each reason among some findings, the indexes of those whose reason explains it.
func possibleCauses(findings []Finding) map[string][]int {
	rows := map[string]Row{}
	for _, f := range findings {
		rows[f.Reason] = RowOf(f.Reason)
	}
	candidates := map[string][]int{}
	for reason, effect := range rows {
		for i, f := range findings {
			if cause := rows[f.Reason]; cause.Explains(effect) && !effect.Explains(cause) {
				candidates[reason] = append(candidates[reason], i)
			}
		}
	}
	return candidates
}

// reaches reports whether a fault can harm a subject. A field that is empty in one of the subjects separates nothing.
func (f Finding) reaches(s Subject) bool {
	agree := func(a, b string) bool { return a == b || a == "" || b == "" }
	own := f.Subject
	sharesNode := agree(own.Node, s.Node)
	sharesNetwork := agree(own.Network, s.Network)
	switch {
	case own.Kind == Node:
		return sharesNode
	case own.Kind == Network:
		return sharesNetwork
	case own.Kind != Workload:
		return sharesNode && (sharesNetwork || f.IsOfNode())
	case own.Namespace == s.Namespace && own.Name == s.Name:
		return sharesNetwork
	}
	return sharesNetwork && RowOf(f.Reason).breaks&theIdentity != 0 // The workload that keeps the identity may notice the other.
}

// IsOfNode reports whether the likeliest fault is in a node or its switch port, so that one repair can serve several networks.
func (f Finding) IsOfNode() bool {
	if len(f.Causes) == 0 {
		return RowOf(f.Reason).Has(OfNode)
	}
	return f.Causes[0].isAmong(nodeCauses) || f.Causes[0].isAmong(switchPortCauses)
}

// CutsOffBridge reports whether a fault is certain to stop all of a node's frames on one physical network, whatever their VLAN.
func (f Finding) CutsOffBridge() bool {
	row := RowOf(f.Reason)
	if f.Impact != Outage || !row.Has(CutsOff) {
		return false
	}
	if len(f.Causes) == 0 {
		return row.Has(OfNode)
	}
	return !slices.ContainsFunc(f.Causes, func(c Cause) bool { return !c.isAmong(missingUplinkCauses) })
}
