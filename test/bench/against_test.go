// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
)

// TestFigure checks that times and rates are compared as on a machine of even speed, and nothing else is.
func TestFigure(t *testing.T) {
	for got, want := range map[string][2]float64{
		"3.00 / 5.00 ms":    {3, 1.5},
		"0.5 s":             {0.5, 0.25},
		"300 pods/s":        {300, 600},
		"74 MiB":            {74, 74},
		"12 frames":         {12, 12},
		"0":                 {0, 0},
		"53 ms, CPU 40 ms":  {53, 26.5},
		"4 writes, 8 bytes": {4, 4},
	} {
		measured, even, err := value(figures.Figure{Name: "x", Got: got, Work: 2 * time.Millisecond})
		if err != nil || measured != want[0] || even != want[1] {
			t.Errorf("%s: %v, %v, error %v, want %v", got, measured, even, err, want)
		}
	}
	if _, _, err := value(figures.Figure{Name: "x", Got: "none"}); err == nil {
		t.Error("a text without a number was accepted")
	}
}

func TestDifferenceBelowFloorIsNegligible(t *testing.T) {
	for _, test := range []struct {
		before, now string
		// slowdown is how much slower the machine was for the second build.
		slowdown time.Duration
		want     string
	}{
		{"12 MiB", "16 MiB", 1, "+4.00 MiB, negligible"},
		{"12 MiB", "17 MiB", 2, "+5.00 MiB"},
		{"20 / 30 ms", "24 / 90 ms", 1, "+4.00 ms, negligible"},
		{"20 / 30 ms", "42 / 60 ms", 2, "+1.00 ms, negligible"},
		{"53 ms, CPU 40 ms", "43 ms, CPU 40 ms", 1, "-10.00 ms"},
		{"0.5 s", "1.5 s", 1, "+1.00 s"},
		{"4 writes, 8 ms", "5 writes, 8 ms", 1, "+1.00"},
		{"0", "1", 1, "+1.00"},
	} {
		c := newComparison()
		if err := errors.Join(
			c.add(0, []figures.Figure{{Name: "x", Got: test.before, Work: 3 * time.Millisecond}}),
			c.add(1, []figures.Figure{{Name: "x", Got: test.now, Work: test.slowdown * 3 * time.Millisecond}}),
		); err != nil {
			t.Fatal(err)
		}
		if _, got := c.change("x"); got != test.want {
			t.Errorf("from %s to %s: got %q, want %q", test.before, test.now, got, test.want)
		}
	}
}
