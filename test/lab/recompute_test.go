// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import "testing"

func TestNormalizeFlowRemovesOnlyUnusedZones(t *testing.T) {
	const (
		match  = "table=43, priority=100,reg15=0x8000,metadata=0x1 actions="
		zone5  = "set_field:0x5/0xffff->reg13,"
		zone7  = "set_field:0x7/0xffff->reg13,"
		output = "set_field:0x2a->reg15,resubmit(,44),"
		end    = "set_field:0x8000->reg15"
	)
	for actions, want := range map[string]string{
		zone5 + output + zone7 + output + end: zone5 + output + zone7 + output + end,
		zone7 + zone7 + zone5 + output + end:  zone5 + output + end,
		zone5 + output + zone7 + zone7 + end:  zone5 + output + end,
	} {
		if got := normalizeFlow(match + actions); got != match+want {
			t.Errorf("%s becomes %s, want %s", actions, got, want)
		}
	}
}

func TestWithoutDeletedPorts(t *testing.T) {
	for row, want := range map[string]string{
		"_MC_flood,dp,aa bb cc\n": "_MC_flood,dp,aa cc",
		"_MC_flood,dp,aa cc\n":    "_MC_flood,dp,aa cc",
		"_MC_flood,dp,\n":         "_MC_flood,dp,",
	} {
		if got := withoutDeletedPorts(row, "aa\n\ncc\n"); got != want {
			t.Errorf("%q: got %q, want %q", row, got, want)
		}
	}
}
