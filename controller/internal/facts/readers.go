// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

import "slices"

// readers are the derivations to run again when what they have read changes.
//
// Most facts have one reader, and a few, such as a network's, are read by all ports. So there is a field for the first
// reader and a list for the others. A set would take four times the memory of the list, and a slow lookup for each read.
type readers[K comparable] struct {
	first *derivation[K]
	// others is nil until there is a second reader. Until the list is full, it may have a reader more than once, and
	// readers that have ended.
	others *[]*derivation[K]
}

// note adds a reader. It ignores nil.
func (r *readers[K]) note(d *derivation[K]) {
	switch {
	case d == nil || d == r.first:
	case r.first == nil || r.first.ended:
		r.first = d
	case r.others == nil:
		r.others = &[]*derivation[K]{d}
	default:
		*r.others = appendReader(*r.others, d)
	}
}

// appendReader adds a reader to a list that is not empty. If the list is full, it first drops what is no longer needed,
// and makes room for half as many readers as are left. So the average cost of a read doesn't grow with the list.
func appendReader[K comparable](list []*derivation[K], d *derivation[K]) []*derivation[K] {
	if list[len(list)-1] == d {
		return list
	}
	if len(list) == cap(list) {
		list = compact(list)
		list = slices.Grow(list, len(list)/2)
	}
	return append(list, d)
}

// compact removes duplicates, and the derivations that have ended.
func compact[K comparable](list []*derivation[K]) []*derivation[K] {
	kept := list[:0]
	for _, d := range list {
		if !d.ended && !d.listed {
			d.listed = true
			kept = append(kept, d)
		}
	}
	for _, d := range kept {
		d.listed = false
	}
	clear(list[len(kept):])
	return kept
}

// all yields each reader that has not ended, at least once.
func (r *readers[K]) all(yield func(*derivation[K]) bool) {
	if r.first != nil && !r.first.ended && !yield(r.first) {
		return
	}
	if r.others == nil {
		return
	}
	for _, d := range *r.others {
		if !d.ended && !yield(d) {
			return
		}
	}
}

// tell makes the readers due that a change concerns; if concerns is nil, all of them.
func (r *readers[K]) tell(to *Graph[K], concerns func(K) bool) {
	for d := range r.all {
		if concerns == nil || concerns(d.key) {
			to.MarkDue(d.key)
		}
	}
}

// ended reports whether all readers have ended.
func (r *readers[K]) ended() bool {
	for range r.all {
		return false
	}
	return true
}
