// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
)

// Conclusion says in one line why a cluster is not healthy.
func Conclusion(h assess.Health) string {
	why := "not everything could be read"
	switch h.State {
	case assess.Unhealthy:
		why = plaintext.FirstFew(reasonsOfGroups(groupFindings(h.Findings)), 1)
	case assess.NotReady:
		why = plaintext.FirstFew(h.Pending, 1)
	}
	return fmt.Sprintf("the state is %s: %s", h.State, why)
}

// problems returns a few lines for each of the worst reasons: whom it concerns, and what was observed of the first of them.
// spare is the number of lines that the rest of the screen leaves.
func (s Screen) problems(spare int) (lines []string) {
	const most, leastRoom = 3, 6 // reasons, and their lines together
	room := max(spare, leastRoom)
	if s.Full {
		return nil
	}
	groups := groupFindings(s.Findings)
	for _, group := range groups[:min(len(groups), most)] {
		var subjects []string
		for _, f := range group {
			subjects = append(subjects, f.Subject.String())
		}
		first := group[0]
		whom := subjects[0]
		if n := len(slices.Compact(subjects)); n > 1 {
			whom = fmt.Sprintf("%d cases, such as %s", n, whom)
		}
		lines = append(lines, fmt.Sprintf("%s: %s (%s)", first.Impact.Heading(), first.Reason, whom))
		lines = append(lines, s.wrapped(first.Message(), room/min(len(groups), most)-1)...)
	}
	if len(groups) > most {
		lines = append(lines, "also: "+plaintext.FirstFew(reasonsOfGroups(groups[most:]), 2)+"; --full lists all")
	}
	return lines
}

// wrapped returns an indented text in at most so many lines. The last one has all the rest, which cutEnds shortens.
func (s Screen) wrapped(text string, most int) []string {
	const indent = "  "
	lines := strings.SplitN(strings.TrimSuffix(plaintext.Wrap(indent, text, s.Width), "\n"), "\n", most)
	last := len(lines) - 1
	lines[last] = strings.ReplaceAll(lines[last], "\n"+indent, " ")
	return lines
}

// groupFindings groups findings by reason and impact, in the order of their first appearance.
func groupFindings(findings []finding.Finding) (groups [][]finding.Finding) {
	for _, f := range findings {
		i := slices.IndexFunc(groups, func(g []finding.Finding) bool { return g[0].Reason == f.Reason && g[0].Impact == f.Impact })
		if i < 0 {
			i = len(groups)
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], f)
	}
	return groups
}

func reasonsOfGroups(groups [][]finding.Finding) (reasons []string) {
	for _, group := range groups {
		reasons = append(reasons, group[0].Reason)
	}
	return reasons
}
