// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

import (
	"hash/maphash"
	"iter"
)

// Index has a set of elements for each value. It counts how often an element was added: a port is added both for the
// pod that wants it and for its row in the database.
type Index[E, K comparable] struct {
	elements *Map[string, bag[E], K]
	any      *Signals[string, K] // the readers of whether a value has any elements
	// lone is nil unless NewCompactIndex has made the Index. It takes the place of elements for the values that have one
	// element and no reader.
	lone map[fingerprint]E
}

// fingerprint stands for a value whose text isn't kept. It has 128 bits from random seeds, so two values have the same one
// no more often than two random UUIDs are equal.
type fingerprint [2]uint64

var fingerprintSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func fingerprintOf(value string) fingerprint {
	return fingerprint{maphash.String(fingerprintSeeds[0], value), maphash.String(fingerprintSeeds[1], value)}
}

// NewIndex returns an empty Index.
func NewIndex[E, K comparable](to *Graph[K]) Index[E, K] {
	return Index[E, K]{elements: NewMap[string, bag[E]](to, nil), any: NewSignals[string](to)}
}

// NewCompactIndex returns an Index that takes less memory if most of its values have one element and are never read.
func NewCompactIndex[E, K comparable](to *Graph[K]) Index[E, K] {
	x := NewIndex[E](to)
	x.lone = map[fingerprint]E{}
	return x
}

// expand moves a value from lone to elements, and returns the latter.
func (x Index[E, K]) expand(value string) *Map[string, bag[E], K] {
	if x.lone == nil {
		return x.elements
	}
	key := fingerprintOf(value)
	if e, ok := x.lone[key]; ok {
		delete(x.lone, key)
		f := x.elements.at(value)
		f.value.add(e, 1)
		f.exists = true
	}
	return x.elements
}

// Add adds an element under a value n times. A negative n removes it.
func (x Index[E, K]) Add(value string, k E, n int) {
	f := x.expand(value).at(value)
	had, before := f.exists, f.value.count(k)
	f.value.add(k, n)
	f.exists = f.value.n > 0
	if (before == 0) != (before+n == 0) {
		x.elements.changed(value, f)
	}
	if had != f.exists {
		x.any.Changed(value)
	}
	if x.lone != nil && f.value.n == 1 && len(f.value.others) == 0 && f.readers.ended() {
		x.lone[fingerprintOf(value)] = f.value.first
		delete(x.elements.by, value)
	}
}

// Get returns the elements under a value, and records that the running derivation reads them.
func (x Index[E, K]) Get(value string) iter.Seq[E] {
	x.DependOn(value)
	return x.Peek(value)
}

// Peek returns the elements under a value to a caller that doesn't depend on them.
func (x Index[E, K]) Peek(value string) iter.Seq[E] {
	return func(yield func(E) bool) {
		elements := x.expand(value).Peek(value)
		elements.all(yield)
	}
}

// Has reports whether a value has any elements. The running derivation depends on this answer alone.
func (x Index[E, K]) Has(value string) bool {
	x.any.DependOn(value)
	return x.expand(value).Peek(value).n > 0
}

// HasOnly reports whether an element is the only one under a value, and records a read like Get.
func (x Index[E, K]) HasOnly(value string, e E) bool {
	elements := x.expand(value).Get(value)
	return len(elements.others) == 0 && elements.count(e) > 0
}

// PeekLen returns the number of elements under a value. The running derivation doesn't depend on it.
func (x Index[E, K]) PeekLen(value string) int {
	elements := x.expand(value).Peek(value)
	return min(elements.n, 1) + len(elements.others)
}

// DependOn records that the running derivation reads the elements under a value.
func (x Index[E, K]) DependOn(value string) { x.expand(value).DependOn(value) }

// Changed makes the readers of a value's elements due, although the elements are the same.
func (x Index[E, K]) Changed(value string) { x.elements.Changed(value) }
