// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package collections has operations on maps and slices that the standard library lacks.
package collections

// Put sets m[a][b], and makes the inner map if there is none.
func Put[A, B comparable, V any](m map[A]map[B]V, a A, b B, v V) {
	if m[a] == nil {
		m[a] = map[B]V{}
	}
	m[a][b] = v
}

// Delete deletes m[a][b], and the inner map if that leaves it empty.
func Delete[A, B comparable, V any](m map[A]map[B]V, a A, b B) {
	if delete(m[a], b); len(m[a]) == 0 {
		delete(m, a)
	}
}

// Partition separates the elements for which a condition holds from the others.
func Partition[E any](all []E, holds func(E) bool) (those, others []E) {
	for _, e := range all {
		if holds(e) {
			those = append(those, e)
		} else {
			others = append(others, e)
		}
	}
	return those, others
}
