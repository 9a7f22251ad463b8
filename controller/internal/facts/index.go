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

// bag is a set that counts how often each element was added. Most bags have one element, for which
// a map would take ten times the memory.
type bag[T comparable] struct {
	first  T
	n      int // how often first was added; 0 if the bag is empty
	others map[T]int
}

func (b *bag[T]) count(e T) int {
	if b.n > 0 && b.first == e {
		return b.n
	}
	return b.others[e]
}

func (b *bag[T]) add(e T, n int) {
	switch {
	case b.n == 0:
		b.first, b.n = e, n
	case b.first == e:
		b.first = e // a map replaces its key too, so all bags share the memory of the latest copy
		b.n += n
	case b.others == nil:
		b.others = map[T]int{e: n}
	default:
		if b.others[e] += n; b.others[e] == 0 {
			delete(b.others, e)
		}
	}
	if b.n == 0 {
		for b.first, b.n = range b.others {
			delete(b.others, b.first)
			break
		}
	}
}

func (b *bag[T]) all(yield func(T) bool) {
	if b.n == 0 || !yield(b.first) {
		return
	}
	for e := range b.others {
		if !yield(e) {
			return
		}
	}
}
