// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

import (
	"maps"
	"slices"
	"testing"
	"time"
)

func newGraph() *Graph[string] { return NewGraph(func(string) {}) }

func newNumbers(g *Graph[string]) *Map[string, int, string] {
	return NewMap[string](g, func(a, b int) bool { return a == b })
}

// wantDue takes the derivations that are due, and compares them with the wanted ones, which are sorted.
func wantDue(t *testing.T, g *Graph[string], after string, want ...string) {
	t.Helper()
	if got := slices.Sorted(maps.Keys(g.TakeDue())); !slices.Equal(got, want) {
		t.Errorf("after %s, %q are due, want %q", after, got, want)
	}
}

// TestChangeMakesReadersDue checks which kinds of reads depend on which changes of a Map.
func TestChangeMakesReadersDue(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Map[string, int, string])
		due    []string
	}{
		"another value":        {func(m *Map[string, int, string]) { m.Set("a", 2, true) }, []string{"all", "get"}},
		"the same value":       {func(m *Map[string, int, string]) { m.Set("a", 1, true) }, nil},
		"a deletion":           {func(m *Map[string, int, string]) { m.Set("a", 0, false) }, []string{"all", "get"}},
		"a new zero value":     {func(m *Map[string, int, string]) { m.Set("b", 0, true) }, []string{"all", "missing"}},
		"a needless deletion":  {func(m *Map[string, int, string]) { m.Set("b", 0, false) }, nil},
		"a value nobody named": {func(m *Map[string, int, string]) { m.Set("c", 1, true) }, []string{"all"}},
		"a replacement":        {func(m *Map[string, int, string]) { m.SetAll(map[string]int{"b": 1}) }, []string{"all", "get", "missing"}},
		"an equal replacement": {func(m *Map[string, int, string]) { m.SetAll(map[string]int{"a": 1}) }, nil},
	} {
		g := newGraph()
		numbers := newNumbers(g)
		numbers.Set("a", 1, true)
		g.Run("get", func() { numbers.Get("a") })
		g.Run("peek", func() { numbers.Peek("a") })
		g.Run("missing", func() { numbers.Get("b") })
		g.Run("all", func() { numbers.All() })
		g.Run("ended", func() { numbers.Get("a") })
		g.End("ended")
		test.change(numbers)
		wantDue(t, g, name, test.due...)
	}
}

// TestNestedRun checks that a read belongs to the innermost derivation, and lasts until the first change.
func TestNestedRun(t *testing.T) {
	g := newGraph()
	numbers := newNumbers(g)
	g.Run("outer", func() {
		g.Run("inner", func() { numbers.Get("a") })
		numbers.Get("b")
	})
	numbers.Set("a", 1, true)
	wantDue(t, g, "a change of what the inner one read", "inner")
	numbers.Set("b", 1, true)
	wantDue(t, g, "a change of what the outer one read", "outer")
	numbers.Set("a", 2, true)
	wantDue(t, g, "a second change without a read in between")
}

// TestChangedFor checks that a signal reaches only the readers that it concerns, and that the others go on reading.
func TestChangedFor(t *testing.T) {
	g := newGraph()
	signals := NewSignals[string](g)
	g.Run("one", func() { signals.DependOn("a") })
	g.Run("two", func() { signals.DependOn("a") })
	signals.ChangedFor("a", func(reader string) bool { return reader == "two" })
	wantDue(t, g, "a signal for one reader", "two")
	signals.Changed("a")
	wantDue(t, g, "a signal for all", "one", "two")
}

// TestIndex checks that an element stays until it is removed as often as it was added, and whom each step makes due.
func TestIndex(t *testing.T) {
	g := newGraph()
	index := NewIndex[int](g)
	for _, step := range []struct {
		name       string
		element, n int
		elements   []int
		due        []string
	}{
		{"the first element", 1, 1, []int{1}, []string{"get", "has"}},
		{"the same element again", 1, 1, []int{1}, nil},
		{"a second element", 2, 1, []int{1, 2}, []string{"get"}},
		{"one of two removals", 1, -1, []int{1, 2}, nil},
		{"the other removal", 1, -1, []int{2}, []string{"get"}},
		{"the last element's removal", 2, -1, nil, []string{"get", "has"}},
	} {
		g.Run("get", func() { index.Get("a") })
		g.Run("has", func() { index.Has("a") })
		index.Add("a", step.element, step.n)
		wantDue(t, g, step.name, step.due...)
		if got := slices.Sorted(index.Get("a")); !slices.Equal(got, step.elements) || index.PeekLen("a") != len(got) {
			t.Errorf("after %s, the elements are %v and their number is %d, want %v", step.name, got, index.PeekLen("a"), step.elements)
		}
		if got, want := index.HasOnly("a", 2), slices.Equal(step.elements, []int{2}); got != want {
			t.Errorf("after %s, HasOnly = %t, want %t", step.name, got, want)
		}
	}
}

// TestPassed checks that a derivation becomes due at the earliest time that it has asked about, and not before.
func TestPassed(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	g := newGraph()
	g.Advance(at(10))
	g.Run("late", func() { g.Passed(at(40)) })
	g.Run("early", func() {
		if !g.Passed(at(10)) || g.Passed(at(20)) || g.Passed(at(30)) {
			t.Error("only the present time should have passed")
		}
	})
	if next, ok := g.NextDue(); !ok || !next.Equal(at(20)) {
		t.Errorf("NextDue = %v, %t, want %v", next, ok, at(20))
	}
	g.Advance(at(19))
	wantDue(t, g, "19 seconds")
	g.Advance(at(20))
	wantDue(t, g, "20 seconds", "early")
	g.Advance(at(50))
	wantDue(t, g, "50 seconds", "late")
	if next, ok := g.NextDue(); ok {
		t.Errorf("a derivation still waits for %v", next)
	}
}
