// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"iter"
	"maps"
	"slices"
	"sync"
)

// Members is the value of a column that is a large set: the addresses of an address set, or the names of
// the ports of a port group. Whoever wants the row keeps its Members, and changes them one element at a
// time. Diff then compares only the elements that were changed, here or in the database. It compares all of
// them only the first time in each session.
//
// Members counts how often an element was added, since several attachments may contribute the same one. It
// is not safe for concurrent use: wanted Members must be changed by the goroutine that calls Session.Rows,
// Diff and Session.Apply. Members that Session.Rows returns belong to the session. They are read-only, and
// valid until the next call.
//
// Nothing has to be reported back after Apply: Diff compares an element again until the database has it as wanted.
type Members struct {
	counts map[string]int
	// touched has all elements that may differ between these and other.
	touched map[string]struct{}
	// other is what these were last compared with as a whole, or nil.
	other *Members

	mirror // of a session's row
}

// NewMembers returns Members with these elements, each of them added once.
func NewMembers(elements ...string) *Members {
	m := &Members{counts: make(map[string]int, len(elements))}
	for _, e := range elements {
		m.Add(e)
	}
	return m
}

// Add adds an element, or increases its count.
func (m *Members) Add(element string) {
	if m.counts == nil {
		m.counts = map[string]int{}
	}
	m.counts[element]++
	if m.counts[element] == 1 {
		m.touch(element)
	}
}

// Remove takes back one Add. Without one it does nothing.
func (m *Members) Remove(element string) {
	if m.counts[element] == 0 {
		return
	}
	m.counts[element]--
	if m.counts[element] == 0 {
		delete(m.counts, element)
		m.touch(element)
	}
}

// Has reports whether an element was added more often than removed. It is false for nil Members.
func (m *Members) Has(element string) bool {
	return m != nil && m.counts[element] > 0
}

// Len returns the number of different elements.
func (m *Members) Len() int {
	if m == nil {
		return 0
	}
	return len(m.counts)
}

// All returns the different elements, in no order.
func (m *Members) All() iter.Seq[string] {
	if m == nil {
		return maps.Keys(map[string]int(nil))
	}
	return maps.Keys(m.counts)
}

// touch notes that an element may differ from other. Without other, all elements will be compared anyway.
func (m *Members) touch(element string) {
	if m.other != nil {
		m.touched[element] = struct{}{}
	}
}

// differ returns the elements to add to have and those to remove from it. If m is nil, the column
// is left alone, and there are none. All elements are compared only if the two were not compared
// with each other before.
func (m *Members) differ(have *Members) (added, removed []string) {
	if m == nil {
		return nil, nil
	}
	if have == nil {
		return slices.Sorted(m.All()), nil
	}
	suspects := []iter.Seq[string]{maps.Keys(m.touched), maps.Keys(have.touched)}
	if m.other != have || have.other != m {
		m.other, have.other = have, m
		suspects = []iter.Seq[string]{m.All(), have.All()}
	}
	differing := map[string]struct{}{}
	for _, elements := range suspects {
		for e := range elements {
			if m.Has(e) != have.Has(e) {
				differing[e] = struct{}{}
			}
		}
	}
	// These are new maps, since a map that was large once never shrinks.
	m.touched, have.touched = differing, map[string]struct{}{}
	for e := range differing {
		if m.Has(e) {
			added = append(added, e)
		} else {
			removed = append(removed, e)
		}
	}
	slices.Sort(added)
	slices.Sort(removed)
	return added, removed
}

// mirror makes the Members of a session's row an ovsdb.Set, so that a change costs only what
// changes. It notes what the server reports. The Members take that in when somebody looks.
type mirror struct {
	mu      sync.Mutex
	toggled map[string]struct{} // elements that have come or gone since the last look

	names map[string]string // by element, its name in the Members if that is another
}

// Toggle notes elements that have come or gone in the database. Only a session calls it.
func (m *mirror) Toggle(elements []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.toggled == nil {
		m.toggled = make(map[string]struct{}, len(elements))
	}
	for _, e := range elements {
		if _, ok := m.toggled[e]; ok {
			delete(m.toggled, e)
		} else {
			m.toggled[e] = struct{}{}
		}
	}
}

// take returns the elements that were toggled since the last call.
func (m *mirror) take() map[string]struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	toggled := m.toggled
	m.toggled = nil
	return toggled
}

// applyPending brings the Members of a session's row up to date. The caller holds the session's lock.
func (m *Members) applyPending() {
	for e := range m.take() {
		if m.Has(e) {
			m.Remove(e)
		} else {
			m.Add(e)
		}
	}
}

// applyPendingByName is like applyPending, for elements that have another name in the Members. An element is not there
// until it has a name. Those that have none are returned.
func (m *Members) applyPendingByName(name func(element string) (string, bool)) (unnamed []string) {
	if m.names == nil {
		m.names = map[string]string{}
	}
	for e := range m.take() {
		if called, ok := m.names[e]; ok {
			delete(m.names, e)
			m.Remove(called)
		} else if called, ok := name(e); ok {
			m.names[e] = called
			m.Add(called)
		} else {
			unnamed = append(unnamed, e)
		}
	}
	m.Toggle(unnamed)
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(unnamed, func(e string) bool {
		_, pending := m.toggled[e]
		return !pending // it has gone meanwhile, and its name with it
	})
}
