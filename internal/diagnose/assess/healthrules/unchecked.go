// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// UncheckedBy is a check that some daemons can't make as they are set up.
type UncheckedBy struct {
	dependency.Unchecked
	// Pods are those of which that is known. Not all are asked, so others may be set up alike.
	Pods []string `json:"pods"`
}

// addUnchecked adds what the daemons' answers leave open. It lists each check once for each of its reasons.
func (h *Health) addUnchecked(c Cluster) {
	if c.Daemons == nil {
		return
	}
	for _, d := range c.Daemons.Doubts() {
		h.miss(PartName(d.Part), d.What)
	}
	for _, pod := range slices.Sorted(maps.Keys(c.Daemons.Answers)) {
		for _, u := range c.Daemons.Answers[pod].Unchecked {
			i := slices.IndexFunc(h.Unchecked, func(by UncheckedBy) bool { return by.Unchecked == u })
			if i < 0 {
				i = len(h.Unchecked)
				h.Unchecked = append(h.Unchecked, UncheckedBy{Unchecked: u})
			}
			h.Unchecked[i].Pods = append(h.Unchecked[i].Pods, pod)
			if u.IsUnintended {
				h.doubts = append(h.doubts, doubt{PartName(u.Name), Unchecked})
			}
		}
	}
}

// addUnaskedZones notes the zones whose ovn-northd was not tested. Readiness doesn't show that an idle one has stopped.
func (h *Health) addUnaskedZones(c Cluster) {
	if c.Daemons == nil || !c.Daemons.HasZones || len(c.Daemons.Answers) == 0 {
		return
	}
	unasked := UncheckedBy{Unchecked: dependency.Unchecked{Name: dependency.Northd, Why: "health tests it in only some zones, and the others notice a stop after their next change"}}
	for _, zone := range slices.Sorted(maps.Keys(c.Daemons.Controllers)) {
		for _, pod := range c.Daemons.Controllers[zone] {
			if _, isAsked := c.Daemons.Answers[pod.Name]; pod.IsReady && !isAsked {
				unasked.Pods = append(unasked.Pods, pod.Name)
			}
		}
	}
	if len(unasked.Pods) > 0 {
		h.Unchecked = append(h.Unchecked, unasked)
	}
}

// turnsOffCheckOf reports whether a daemon has said that a setting keeps it from checking a dependency.
func (c Cluster) turnsOffCheckOf(name dependency.Name) bool {
	if c.Daemons == nil {
		return false
	}
	isTurnedOff := func(u dependency.Unchecked) bool { return u.Name == name && !u.IsUnintended }
	return slices.ContainsFunc(slices.Collect(maps.Values(c.Daemons.Answers)), func(a assess.DaemonAnswer) bool {
		return slices.ContainsFunc(a.Unchecked, isTurnedOff)
	})
}
