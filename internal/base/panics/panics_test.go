// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package panics

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestCountsEachPanicAndLogsItsStackOnce(t *testing.T) {
	var log bytes.Buffer
	registry := prometheus.NewRegistry()
	for range 2 { // the parts of a daemon share the counter
		c := NewCatcher(slog.New(slog.NewTextHandler(&log, nil)))
		if err := c.Register(registry); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if err := c.Do("read", "a pod", func() { panic(Injected("here")) }); !Is(err) || !strings.Contains(err.Error(), "here") {
				t.Errorf("error %v", err)
			}
		}
	}
	if n := strings.Count(log.String(), "stack="); n != 2 || !strings.Contains(log.String(), "panics_test.go") {
		t.Errorf("%d stacks, want one for each Catcher:\n%s", n, &log)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	if got := families[0].GetMetric()[0].GetCounter().GetValue(); got != 6 {
		t.Errorf("%v panics were counted, want 6", got)
	}
}

func TestRealPanicFailsTest(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "a real bug") || !strings.Contains(got, "panics_test.go") {
			t.Errorf("recovered %q, want the panic with its stack", got)
		}
	}()
	_ = NewCatcher(slog.New(slog.DiscardHandler)).Do("read", "a pod", func() { panic("a real bug") })
}

func TestShareBlamesOnlyCulprits(t *testing.T) {
	all := strings.Split("abcdefghij", "")
	for _, c := range []struct {
		name   string
		causes []string // each is a set of contributors that panic together
		want   string
		fails  bool
	}{
		{name: "none"},
		{name: "one", causes: []string{"d"}, want: "d"},
		{name: "two", causes: []string{"a", "j"}, want: "aj"},
		{name: "the later of a pair", causes: []string{"bh"}, want: "h"},
		{name: "not the contributors", causes: []string{""}, want: "abcdefghij", fails: true},
	} {
		var got string
		err := NewCatcher(slog.New(slog.DiscardHandler)).Share("merge", "all", func() []string { return all }, func(blamed map[string]error) {
			got = strings.Join(slices.Sorted(maps.Keys(blamed)), "")
			if slices.ContainsFunc(c.causes, func(cause string) bool { return !strings.ContainsAny(cause, got) }) {
				panic(Injected(c.name))
			}
		})
		if got != c.want || (err != nil) != c.fails {
			t.Errorf("%s: blamed %q with error %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestGroupPassesPanicToCatcher(t *testing.T) {
	var log bytes.Buffer
	err := NewCatcher(slog.New(slog.NewTextHandler(&log, nil))).Do("check", "a pod", func() {
		var g Group
		g.Go(panicInGoroutine)
		g.Go(func() {})
		g.Wait()
	})
	if !Is(err) || !strings.Contains(log.String(), "panicInGoroutine") {
		t.Errorf("error %v, want a panic with its original stack in the log:\n%s", err, &log)
	}
}

func panicInGoroutine() { panic(Injected("here")) }
