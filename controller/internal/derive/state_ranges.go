// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
)

// SetClusterNetwork stores a ClusterUserDefinedNetwork, and returns its problems. nil means that it is gone.
func (st *State) SetClusterNetwork(name string, from *unstructured.Unstructured) (problems []problem.Problem) {
	return st.ranges.SetClusterNetwork(name, from)
}

// SetGrant stores a NetworkGrant; nil means that it is gone.
func (st *State) SetGrant(name string, from *unstructured.Unstructured) {
	st.ranges.SetGrant(name, from)
}

// SetRangesForbidden records whether the controller lacks the right to list a kind of object that can have static ranges.
func (st *State) SetRangesForbidden(kind string, isForbidden bool) {
	st.ranges.SetForbidden(kind, isForbidden)
	st.adopted.Needed = st.adopted.Needed || isForbidden
}

// UpdateRanges applies the stored objects to the static ranges, and reports whether these may have changed. Call it
// before DeriveDue.
func (st *State) UpdateRanges() (changed bool) {
	changes := st.ranges.Merge()
	for network, change := range changes {
		st.adopted.Needed = st.adopted.Needed || st.ranges.NeedsRecords(network) || st.ranges.HasMisplaced()
		st.grantStatus.RangesChanged(network, change)
	}
	return len(changes) > 0
}

// StaticRangeMistakes returns what is wrong with Options.StaticRanges, given the present NADs.
func (st *State) StaticRangeMistakes() []string { return st.ranges.SettingsMistakes() }

// GrantProblems returns the problems of all NetworkGrants, as of the last UpdateRanges.
func (st *State) GrantProblems() []problem.Problem { return st.ranges.GrantProblems() }

// GrantStatusesDue reports whether TakeGrantStatuses may return something new.
func (st *State) GrantStatusesDue() bool { return st.grantStatus.IsDue() }

// InvalidateGrantStatuses makes the statuses due.
func (st *State) InvalidateGrantStatuses() {
	st.grantStatus.InvalidateAll()
}

// TakeGrantStatuses returns the status of all NetworkGrants.
func (st *State) TakeGrantStatuses() map[types.UID]v1alpha1.NetworkGrantStatus {
	return st.grantStatus.Take()
}

// TakeGrantStatusChanges is like TakeGrantStatuses, but returns only the statuses that were invalidated or may have changed
// since the last call of either. A deleted grant has the value nil.
func (st *State) TakeGrantStatusChanges() map[types.UID]*v1alpha1.NetworkGrantStatus {
	return st.grantStatus.TakeChanges()
}
