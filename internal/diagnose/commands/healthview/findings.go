// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// shownGroups is how many groups of findings the short screen has.
const shownGroups = 3

// problems returns the first finding of each of the worst groups, as trace prints it. spare is the number of lines that the rest
// of the screen leaves. The causes are never cut to fit.
func (s Screen) problems(spare int) (lines []string) {
	if s.Full {
		return nil
	}
	groups := groupFindings(s.Health)
	shown := groups[:min(len(groups), shownGroups)]
	spare = max(spare, 2*shownGroups)
	for i, g := range shown {
		observed, causes, remedies := g.findings[0].Paragraphs(s.Now, s.Width)
		heading := plaintext.Wrap("", g.heading(), s.Width)
		room := (spare-len(lines))/(len(shown)-i) - strings.Count(heading+causes, "\n")
		if i > 0 && room < 2 {
			remedies = "" // Only the worst group has its remedy whatever the room.
		}
		remedies = atMost(remedies, max(room-room/2, room-strings.Count(observed, "\n"), 2-i))
		observed = s.observedIn(g.findings[0], max(room-strings.Count(remedies, "\n"), 2-i))
		lines = append(lines, strings.Split(strings.TrimSuffix(heading+observed+causes+remedies, "\n"), "\n")...)
	}
	if rest := groups[len(shown):]; len(rest) > 0 {
		lines = append(lines, fmt.Sprintf("also: %d more (--full lists all): %s", len(rest), plaintext.FirstFew(reasonsOf(rest), 2)))
	}
	return lines
}

// observedIn returns a finding's observations in at most so many lines. It leaves out those that can't begin on a line of their own.
func (s Screen) observedIn(f finding.Finding, most int) (observed string) {
	all := f.Observations
	for n := 1; n <= len(all) && strings.Count(observed, "\n") < max(most, 1); n++ {
		f.Observations = all[:n]
		observed, _, _ = f.Paragraphs(s.Now, s.Width)
	}
	return atMost(observed, most)
}

// atMost returns a paragraph in at most so many lines, but in at least one. The last one has all the rest, which cutEnds shortens.
func atMost(paragraph string, most int) string {
	lines := strings.SplitAfter(paragraph, "\n") // The last element is empty.
	most = max(most, 1)
	if len(lines)-1 <= most {
		return paragraph
	}
	return strings.Join(lines[:most-1], "") + strings.TrimSuffix(lines[most-1], "\n") + " " + strings.Join(strings.Fields(strings.Join(lines[most:], "")), " ") + "\n"
}
