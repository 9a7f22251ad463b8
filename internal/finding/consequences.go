// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "slices"

// parts is a set of the things that a workload depends on.
type parts uint

const (
	theADD     parts = 1 << iota
	theUpdates       // of OVN, which a port that works can do without
	thePort          // the logical port and its binding
	theInterface
	theUplink
	theWay // from the node to the gateway and the DHCP server
	theServer
	theAddress
	theIdentity // that no other workload is taken for this one

	onTheNode = thePort | theInterface | theUplink
	anyPart   = ^parts(0)
)

// Explains reports whether a fault with this reason can cause one with another.
func (r Row) Explains(effect Row) bool {
	return r.Reason != effect.Reason && r.breaks&effect.followsFrom != 0
}

// Origin returns the finding from which f follows, among others about the same attachment or node. It is the only rule for
// that. A finding explains nothing that is worse than itself, so leaving consequences out never hides an outage.
func (f Finding) Origin(others []Finding) (origin Finding, isConsequence bool) {
	for _, other := range others {
		isAsBad := other.Impact == Outage || other.Impact == AtRisk && f.Impact != Outage
		if isAsBad && RowOf(other.Reason).Explains(RowOf(f.Reason)) {
			return other, true
		}
	}
	return Finding{}, false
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
