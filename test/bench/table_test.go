// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "testing"

func TestMissedGoalsAreMarkedAndSaved(t *testing.T) {
	for _, c := range []struct {
		row     row
		printed string
		missed  bool
	}{
		{row{}, "", false},
		{row{ratio: 2}.atMost(2), "≤ 2 ×", false},
		{row{ratio: 2.01}.atMost(2), "≤ 2 ×, MISSED", true},
	} {
		if printed, saved := c.row.goal.String(), c.row.saved(""); printed != c.printed || saved.Missed != c.missed {
			t.Errorf("printed %q and saved %+v, want %q and missed = %t", printed, saved, c.printed, c.missed)
		}
	}
}
