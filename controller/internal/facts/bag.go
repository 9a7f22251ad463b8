// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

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
