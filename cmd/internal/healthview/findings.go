// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// shownGroups is how many groups of findings the short screen has.
const shownGroups = 3

// problems returns a few lines for each of the worst groups of findings: whom it concerns, the causes, and what was observed of
// its first finding. spare is the number of lines that the rest of the screen leaves. Only observations are cut to fit.
func (s Screen) problems(spare int) (lines []string) {
	if s.Full {
		return nil
	}
	groups := groupFindings(s.Health)
	shown := groups[:min(len(groups), shownGroups)]
	spare = max(spare, 2*shownGroups)
	for i, g := range shown {
		text := plaintext.Wrap("", g.heading(), s.Width)
		observed := g.findings[0]
		if causes := observed; len(causes.Causes) > 0 {
			causes.Observations = nil
			text += plaintext.Wrap(indent, causes.Message(), s.Width)
		}
		observed.Causes = nil
		share := (spare - len(lines)) / (len(shown) - i)
		if g.reason == podevent.FailedCreatePodSandBox {
			const untilCausesEnd = 500 // characters
			share = max(share, 2+untilCausesEnd/s.Width)
		}
		whole := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		lines = slices.Concat(lines, whole, s.wrapped(observed.Message(), max(1, share-len(whole))))
	}
	if rest := groups[len(shown):]; len(rest) > 0 {
		lines = append(lines, fmt.Sprintf("also: %d more (--full lists all): %s", len(rest), plaintext.FirstFew(reasonsOf(rest), 2)))
	}
	return lines
}

const indent = "  "

// wrapped returns an indented text in at most so many lines. The last one has all the rest, which cutEnds shortens.
func (s Screen) wrapped(text string, most int) []string {
	lines := strings.SplitN(strings.TrimSuffix(plaintext.Wrap(indent, text, s.Width), "\n"), "\n", most)
	last := len(lines) - 1
	lines[last] = strings.ReplaceAll(lines[last], "\n"+indent, " ")
	return lines
}
