// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// SetClusterNetwork stores a ClusterUserDefinedNetwork, and returns its problems. nil means that it is gone.
func (st *State) SetClusterNetwork(name string, from *unstructured.Unstructured) (problems []problem.Problem) {
	o := object.Ref{Kind: object.KindClusterNetwork, Name: name}
	st.failures.read(o, func() { problems = st.ranges.setClusterNetwork(name, from) }, func(bug error) {
		network := podnet.ClusterNetworkName(name)
		if st.ranges.annotated.Set(network, standInAnnotation(name, st.ranges.annotated.Peek(network), bug), from != nil) {
			st.ranges.markAllDue(network)
		}
	})
	return problems
}

// SetGrant stores a NetworkGrant; nil means that it is gone.
func (st *State) SetGrant(name string, from *unstructured.Unstructured) {
	o := object.Ref{Kind: object.KindGrant, Name: name}
	st.failures.readWithStatus(o, func() { st.ranges.setGrant(name, parseGrant(name, from)) }, func(bug error) {
		if from == nil {
			st.ranges.setGrant(name, nil)
			return
		}
		st.ranges.setGrant(name, standInGrant(from, st.ranges.grants[name], bug))
	})
}

// SetRangesForbidden records whether the controller lacks the right to list a kind of object that can have static ranges.
func (st *State) SetRangesForbidden(kind string, isForbidden bool) {
	st.ranges.forbidden.Set(kind, true, isForbidden)
	st.adopted.needed = st.adopted.needed || isForbidden
}

// UpdateRanges applies the stored objects to the static ranges, and reports whether these may have changed. Call it
// before DeriveDue.
func (st *State) UpdateRanges() (changed bool) {
	changes := st.ranges.merge()
	for network, change := range changes {
		st.adopted.needed = st.adopted.needed || st.ranges.needsRecords(network) || st.ranges.misplaced.Len() > 0
		st.grantStatus.rangesChanged(network, change)
	}
	return len(changes) > 0
}

// StaticRangeMistakes returns what is wrong with Options.StaticRanges, given the present NADs.
func (st *State) StaticRangeMistakes() []string { return st.ranges.settingsMistakes() }

// GrantProblems returns the problems of all NetworkGrants, as of the last UpdateRanges.
func (st *State) GrantProblems() []problem.Problem { return st.ranges.grantProblems() }

// GrantStatusesDue reports whether TakeGrantStatuses may return something new.
func (st *State) GrantStatusesDue() bool { return st.grantStatus.isDue() }

// InvalidateGrantStatuses makes the statuses due.
func (st *State) InvalidateGrantStatuses() {
	for network := range st.ranges.grantsByNetwork {
		st.grantStatus.invalidate(network)
	}
}

// TakeGrantStatuses returns the status of all NetworkGrants.
func (st *State) TakeGrantStatuses() map[types.UID]v1alpha1.NetworkGrantStatus {
	return st.grantStatus.take()
}

// TakeGrantStatusChanges is like TakeGrantStatuses, but returns only the statuses that were invalidated or may have changed
// since the last call of either. A deleted grant has the value nil.
func (st *State) TakeGrantStatusChanges() map[types.UID]*v1alpha1.NetworkGrantStatus {
	return st.grantStatus.takeChanges()
}
