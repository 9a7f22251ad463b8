// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "testing"

func TestOnlyARowWithAGoalCanMissIt(t *testing.T) {
	for r, missed := range map[row]bool{{}: false, {goal: "≤ 1 s", met: true}: false, {goal: "≤ 1 s"}: true} {
		if got := r.saved("").Missed; got != missed {
			t.Errorf("%+v is saved with missed = %t", r, got)
		}
	}
}
