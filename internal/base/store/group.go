// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import "slices"

// GroupBy makes the store keep an index of its records by the name that groupOf returns, for Group.
func (s *Store[T]) GroupBy(groupOf func(T) string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groupOf = groupOf
	s.groups = map[string][]string{}
	for key, r := range s.records {
		s.set(key, r)
	}
}

// Group returns the records of one group, in no particular order.
func (s *Store[T]) Group(name string) []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	records := make([]T, len(s.groups[name]))
	for i, key := range s.groups[name] {
		records[i] = s.records[key].record
	}
	return records
}

// set puts a record into memory and into its group. The caller holds s.mu.
func (s *Store[T]) set(key string, r stored[T]) {
	s.leaveGroup(key)
	s.records[key] = r
	if s.groupOf != nil {
		name := s.groupOf(r.record)
		s.groups[name] = append(s.groups[name], key)
	}
}

// leaveGroup takes a key out of the group of its present record, if it has one. The caller holds s.mu.
func (s *Store[T]) leaveGroup(key string) {
	r, ok := s.records[key]
	if !ok || s.groupOf == nil {
		return
	}
	name := s.groupOf(r.record)
	s.groups[name] = slices.DeleteFunc(s.groups[name], func(member string) bool { return member == key })
	if len(s.groups[name]) == 0 {
		delete(s.groups, name)
	}
}
