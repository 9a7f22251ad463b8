// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import (
	"log/slog"
	"os"
	"slices"
	"testing"
)

// TestGroups checks that the index follows every way in which a record comes, changes or goes.
func TestGroups(t *testing.T) {
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := Open[string](dir, slog.New(slog.DiscardHandler))
	must(err)
	assertGroup := func(when, name string, want ...string) {
		t.Helper()
		if got := slices.Sorted(slices.Values(s.Group(name))); !slices.Equal(got, want) {
			t.Errorf("%s: group %s has %v, want %v", when, name, got, want)
		}
	}
	must(s.Put("1", "ant"))
	s.GroupBy(func(word string) string { return word[:1] })
	must(s.Put("2", "ape"))
	must(s.Put("2", "asp"))
	assertGroup("after the first writes", "a", "ant", "asp")

	must(s.Change("1", func(string) string { return "bee" }))
	assertGroup("after a move", "a", "asp")
	assertGroup("after a move", "b", "bee")

	must(os.RemoveAll(dir))
	if err := s.Put("1", "cat"); err == nil {
		t.Fatal("Put has succeeded without a directory")
	}
	if _, err := s.Keep("2", "bat"); err == nil {
		t.Fatal("Keep has succeeded without a directory")
	}
	assertGroup("on a broken disk", "b", "bat", "bee")
	assertGroup("on a broken disk", "c")

	must(s.Delete("1"))
	must(s.Delete("2"))
	if len(s.groups) > 0 {
		t.Errorf("the empty store has the groups %v", s.groups)
	}
}
