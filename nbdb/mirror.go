// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"slices"
	"sync"
)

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
