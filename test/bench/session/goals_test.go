// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package session

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
)

func TestListMissedGoals(t *testing.T) {
	plain := figures.Figure{Name: "DEL", Got: "9 ms"}
	met := figures.Figure{Name: "size", Got: "5 MB", Goal: "< 12 MB"}
	slow := figures.Figure{Name: "  ADD", Got: "120 ms", Ratio: 0.634, Goal: "≤ 0.5 ×", Missed: true}
	large := figures.Figure{Name: "memory", Got: "432 MiB", Goal: "≤ 300 MiB", Missed: true}
	for _, c := range []struct {
		name  string
		parts []figures.Part
		want  string
	}{
		{"no goals", []figures.Part{{Name: "add", Figures: []figures.Figure{plain}}}, ""},
		{"all met", []figures.Part{{Name: "shim", Figures: []figures.Figure{plain, met}}}, "\nGoals missed: 0 of 1\n"},
		{"missed in two parts, of which one has failed later", []figures.Part{
			{Name: "add", Figures: []figures.Figure{plain, slow, met}},
			{Name: "restart", Failure: "no lease", Figures: []figures.Figure{large}},
		}, `
Goals missed: 2 of 3

part     figure  measured  ratio  goal
add      ADD     120 ms    0.63   ≤ 0.5 ×
restart  memory  432 MiB          ≤ 300 MiB
`},
	} {
		var out strings.Builder
		listMissedGoals(&out, c.parts)
		if out.String() != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", c.name, &out, c.want)
		}
	}
}
