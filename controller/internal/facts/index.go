// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

import "iter"

// Index has a set of elements for each value. It counts how often an element was added: a port is added both for the
// pod that wants it and for its row in the database.
type Index[E, K comparable] struct {
	elements *Map[string, bag[E], K]
	any      *Signals[string, K] // the readers of whether a value has any elements
}

// NewIndex returns an empty Index.
func NewIndex[E, K comparable](to *Graph[K]) Index[E, K] {
	return Index[E, K]{NewMap[string, bag[E]](to, nil), NewSignals[string](to)}
}

// Add adds an element under a value n times. A negative n removes it.
func (x Index[E, K]) Add(value string, k E, n int) {
	f := x.elements.at(value)
	had, before := f.exists, f.value.count(k)
	f.value.add(k, n)
	f.exists = f.value.n > 0
	if (before == 0) != (before+n == 0) {
		x.elements.changed(value, f)
	}
	if had != f.exists {
		x.any.Changed(value)
	}
}

// Get returns the elements under a value, and records that the running derivation reads them.
func (x Index[E, K]) Get(value string) iter.Seq[E] {
	x.elements.DependOn(value)
	return func(yield func(E) bool) {
		elements := x.elements.Peek(value)
		elements.all(yield)
	}
}

// Has reports whether a value has any elements. The running derivation depends on this answer alone.
func (x Index[E, K]) Has(value string) bool {
	x.any.DependOn(value)
	return x.elements.Peek(value).n > 0
}

// HasOnly reports whether an element is the only one under a value, and records a read like Get.
func (x Index[E, K]) HasOnly(value string, e E) bool {
	elements := x.elements.Get(value)
	return len(elements.others) == 0 && elements.count(e) > 0
}

// PeekLen returns the number of elements under a value. The running derivation doesn't depend on it.
func (x Index[E, K]) PeekLen(value string) int {
	elements := x.elements.Peek(value)
	return min(elements.n, 1) + len(elements.others)
}

// DependOn records that the running derivation reads the elements under a value.
func (x Index[E, K]) DependOn(value string) { x.elements.DependOn(value) }
