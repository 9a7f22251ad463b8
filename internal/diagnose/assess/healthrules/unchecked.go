// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// UncheckedBy is a check that some daemons can't make as they are set up.
type UncheckedBy struct {
	dependency.Unchecked
	// Pods are those that have said so. Not all are asked, so others may be set up alike.
	Pods []string `json:"pods"`
}

// addUnchecked lists each check once for each of its reasons.
func (h *Health) addUnchecked(c Cluster) {
	if c.Daemons == nil {
		return
	}
	for _, pod := range slices.Sorted(maps.Keys(c.Daemons.Answers)) {
		for _, u := range c.Daemons.Answers[pod].Unchecked {
			i := slices.IndexFunc(h.Unchecked, func(by UncheckedBy) bool { return by.Unchecked == u })
			if i < 0 {
				i = len(h.Unchecked)
				h.Unchecked = append(h.Unchecked, UncheckedBy{Unchecked: u})
			}
			h.Unchecked[i].Pods = append(h.Unchecked[i].Pods, pod)
		}
	}
}
