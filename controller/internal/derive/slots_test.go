// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"
	"strings"
	"testing"
)

func TestAssignSlots(t *testing.T) {
	for name, c := range map[string]struct {
		macs string
		had  map[string]int
		want []string
	}{
		"none":             {"", map[string]int{"a": 9}, []string{"", "", "", ""}},
		"holders stay":     {"a b c", map[string]int{"c": 0, "gone": 1}, []string{"c", "a", "b", ""}},
		"too few":          {"a b c d e", nil, []string{"a", "b", "c", "d", "e", "", "", ""}},
		"a late slot":      {"a", map[string]int{"a": 4}, []string{"", "", "", "", "a", "", "", ""}},
		"two in one":       {"a b", map[string]int{"a": 1, "b": 1}, []string{"b", "a", "", ""}},
		"nonsense numbers": {"a b", map[string]int{"a": -1, "b": 1 << 30}, []string{"a", "b", "", ""}},
	} {
		if got := assignSlots(strings.Fields(c.macs), c.had); !slices.Equal(got, c.want) {
			t.Errorf("%s: slots %q, want %q", name, got, c.want)
		}
	}
}
