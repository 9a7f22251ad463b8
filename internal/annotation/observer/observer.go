// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package observer names the node daemon's observers, which an administrator can turn off. An observer reports on workloads,
// but no workload needs one to get or keep its addresses.
//
// A check that is turned off finds nothing, and the commands must not take that for health. So the daemon lists the disabled
// observers in its answers to the commands, and in the entries of its pods.
package observer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
)

// Name identifies an observer. The values are public.
type Name string

const (
	// Audit is the node's part of audit mode. Without it, port security stays enforced in spite of a NetworkGrant.
	Audit Name = "audit"
	// Capture records frames for the command capture.
	Capture Name = "capture"
	// Drops reports the frames that port security and the node's filters drop.
	Drops Name = "drops"
	// Problems inspects the interfaces of running workloads, reports failed ADDs in Events, and counts the findings for the alerts.
	Problems Name = "problems"
	// Scheduling offers the node's networks to the scheduler as extended resources.
	Scheduling Name = "scheduling"
	// SiteProbes measures whether the physical network answers the node's workloads.
	SiteProbes Name = "site-probes"
	// Trace answers the questions of the commands trace and bundle.
	Trace Name = "trace"
)

// All returns the names of all observers.
func All() Set { return Set{Audit, Capture, Drops, Problems, Scheduling, SiteProbes, Trace} }

// Set is a sorted list of different names. One from a newer daemon can have names that this version doesn't know.
type Set []Name

// Parse returns the set of some names. Its error lists the valid ones.
func Parse(names []string) (Set, error) {
	var set Set
	for _, text := range names {
		name := Name(strings.TrimSpace(text))
		if !All().Has(name) {
			return nil, fmt.Errorf("%q is not an observer: the valid names are %s", name, All())
		}
		set = set.With(name)
	}
	return set, nil
}

// SetOf returns the set of some names, whether this version knows them or not.
func SetOf(names []string) (set Set) {
	for _, name := range names {
		set = set.With(Name(name))
	}
	return set
}

// Has reports whether a name is in the set.
func (s Set) Has(name Name) bool { return slices.Contains(s, name) }

// With returns the set with a further name.
func (s Set) With(name Name) Set {
	return slices.Compact(slices.Sorted(slices.Values(append(slices.Clip(s), name))))
}

// only returns the names that are in both sets, in the order of the other one.
func (s Set) only(other Set) (both Set) {
	for _, name := range other {
		if s.Has(name) {
			both = append(both, name)
		}
	}
	return both
}

// ForEntry returns the observers of the set whose results belong in an entry. The others cost no bytes in an annotation.
func (s Set) ForEntry() Set { return s.only(Set{Audit, Drops, Problems, SiteProbes}) }

// String returns the names, separated by commas.
func (s Set) String() string {
	texts := make([]string, len(s))
	for i, name := range s {
		texts[i] = string(name)
	}
	return strings.Join(texts, ", ")
}

const field = entry.Extra[Set](entry.DisabledObservers)

// DisabledIn returns the disabled observers that the entries of a pod's annotation list, by NAD key. It leaves out unknown names.
func DisabledIn(annotation string) map[string]Set {
	var sets map[string]Set
	for nadKey, listed := range field.Read(annotation) {
		if sets == nil {
			sets = map[string]Set{}
		}
		sets[nadKey] = listed.ForEntry()
	}
	return sets
}

// WriteDisabled returns the value of a pod's annotation in which an entry lists these disabled observers.
func WriteDisabled(annotation, nadKey string, disabled Set) (string, error) {
	listed := disabled.ForEntry()
	if len(listed) == 0 {
		return field.Write(annotation, nadKey, nil)
	}
	return field.Write(annotation, nadKey, &listed)
}
