// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
)

// SetClusterNetwork stores a ClusterUserDefinedNetwork, and returns its problems. nil means that it is gone.
func (st *State) SetClusterNetwork(name string, from *unstructured.Unstructured) []problem.Problem {
	return st.ranges.setClusterNetwork(name, from)
}

// UpdateRanges applies the stored objects to the static ranges, and reports whether these may have changed. Call it
// before DeriveDue.
func (st *State) UpdateRanges() (changed bool) {
	networks := st.ranges.merge()
	for _, network := range networks {
		st.adopted.needed = st.adopted.needed || st.ranges.needsRecords(network)
	}
	return len(networks) > 0
}

// StaticRangeMistakes returns what is wrong with Options.StaticRanges, given the present NADs.
func (st *State) StaticRangeMistakes() []string { return st.ranges.settingsMistakes() }
