// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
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
