// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

import (
	"iter"
	"maps"
	"slices"
)

// fact is a value and its readers.
type fact[V any, K comparable] struct {
	value   V
	exists  bool
	readers readers[K]
}

// Map has facts by name. A value that doesn't exist reads as the zero value.
type Map[N comparable, V any, K comparable] struct {
	to    *Graph[K]
	equal func(a, b V) bool
	by    map[N]*fact[V, K] // those that exist or have readers
	// existing is the number of those that Set has stored.
	existing int
	// sweepAt is the size of by at which those are dropped whose readers have all ended.
	sweepAt int
	// readers are those of all values as a whole.
	readers readers[K]
}

// NewMap returns an empty Map. equal says whether a new value is the same as the old one. If it is nil, none is.
func NewMap[N comparable, V any, K comparable](to *Graph[K], equal func(a, b V) bool) *Map[N, V, K] {
	return &Map[N, V, K]{to: to, equal: equal, by: map[N]*fact[V, K]{}, sweepAt: 1024}
}

// Signals has the readers of things whose values are elsewhere: see DependOn and Changed.
type Signals[N, K comparable] = Map[N, struct{}, K]

// NewSignals returns Signals without readers.
func NewSignals[N, K comparable](to *Graph[K]) *Signals[N, K] { return NewMap[N, struct{}](to, nil) }

// at returns the fact with a name, and makes it if necessary.
func (f *Map[N, V, K]) at(name N) *fact[V, K] {
	x := f.by[name]
	if x != nil {
		return x
	}
	if len(f.by) >= f.sweepAt {
		maps.DeleteFunc(f.by, func(_ N, x *fact[V, K]) bool { return !x.exists && x.readers.ended() })
		f.sweepAt = max(1024, 2*len(f.by))
	}
	x = &fact[V, K]{}
	f.by[name] = x
	return x
}

// Peek returns a value to a caller that doesn't depend on it.
func (f *Map[N, V, K]) Peek(name N) (v V) {
	if x := f.by[name]; x != nil {
		v = x.value
	}
	return v
}

// Get returns a value, and records that the running derivation reads it.
func (f *Map[N, V, K]) Get(name N) V {
	if f.to.current == nil {
		return f.Peek(name)
	}
	x := f.at(name)
	x.readers.note(f.to.current)
	return x.value
}

// DependOn records that the running derivation reads the thing with this name.
func (f *Map[N, V, K]) DependOn(name N) { f.Get(name) }

// All returns all values, and records that the running derivation reads all, also future ones.
func (f *Map[N, V, K]) All() iter.Seq2[N, V] {
	f.readers.note(f.to.current)
	return func(yield func(N, V) bool) {
		if f.existing == 0 {
			return
		}
		for name, x := range f.by {
			if x.exists && !yield(name, x.value) {
				return
			}
		}
	}
}

// Set stores a value, or deletes it if exists is false. If that changes anything, it makes the readers due and returns
// true.
func (f *Map[N, V, K]) Set(name N, v V, exists bool) bool {
	x := f.by[name]
	switch had := x != nil && x.exists; {
	case !exists && !had:
		return false
	case exists && had:
		if f.equal != nil && f.equal(x.value, v) {
			return false
		}
	case exists:
		f.existing++
	default:
		f.existing--
	}
	if x == nil {
		x = f.at(name)
	}
	x.value, x.exists = v, exists
	f.changed(name, x)
	f.readers.tell(f.to, nil)
	return true
}

// Changed makes all readers of a thing due.
func (f *Map[N, V, K]) Changed(name N) {
	if x := f.by[name]; x != nil {
		f.changed(name, x)
	}
}

func (f *Map[N, V, K]) changed(name N, x *fact[V, K]) {
	x.readers.tell(f.to, nil)
	x.readers = readers[K]{} // those that still depend on it will read it again
	if !x.exists {
		delete(f.by, name)
	}
}

// ChangedWhere is Changed for each thing whose name matches. It looks at all names.
func (f *Map[N, V, K]) ChangedWhere(matches func(N) bool) {
	for name, x := range f.by {
		if matches(name) {
			f.changed(name, x)
		}
	}
}

// ChangedFor makes those readers of a thing due that the change concerns.
func (f *Map[N, V, K]) ChangedFor(name N, concerns func(K) bool) {
	if x := f.by[name]; x != nil {
		x.readers.tell(f.to, concerns)
	}
}

// Len returns the number of values, without recording a read.
func (f *Map[N, V, K]) Len() int { return f.existing }

// SetAll replaces all values.
func (f *Map[N, V, K]) SetAll(now map[N]V) {
	for name := range f.by {
		v, exists := now[name]
		f.Set(name, v, exists)
	}
	for name, v := range now {
		f.Set(name, v, true)
	}
}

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
