// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// A part is some lines that are either printed whole or left out.
type part struct {
	rank rank
	// name is what the part is called when it is left out. reason is that of a finding.
	name, reason string
	lines        []string
}

// These are the names of the parts that are counted when they are left out.
const (
	aFinding = "problem"
	aNetwork = "network"
)

// rank says how much a part matters. A terminal that is too small loses the parts of the last rank first.
type rank int

const (
	always rank = iota // The first finding and the state are printed even if they don't fit.
	furtherFindings
	toActOn
	mainCounts
	worstNetworks
	settings
	otherNetworks
)

// leastParts is how many parts can have the rank always.
const leastParts = 3

func textOf(parts []part) string {
	var b strings.Builder
	for _, p := range parts {
		for _, line := range p.lines {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

// wordsOf returns the text of some parts without its layout.
func wordsOf(parts []part) string { return strings.Join(strings.Fields(textOf(parts)), " ") }

// fit returns the text of those parts that matter most and fit the screen, and a last line about the others. lacksDetails
// says that the parts themselves leave something out.
func (s Screen) fit(parts []part, lacksDetails bool) string {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return len(p.lines) == 0 })
	order := make([]int, len(parts))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int { return int(parts[i].rank - parts[j].rank) })
	for count := min(len(parts), s.Height+leastParts); ; count-- { // Each part has a line at least.
		var shown, omitted []part
		for _, i := range slices.Sorted(slices.Values(order[:count])) {
			shown = append(shown, parts[i])
		}
		for _, i := range order[count:] {
			omitted = append(omitted, parts[i])
		}
		text := textOf(shown) + s.announce(omitted, lacksDetails)
		if s.heightOf(text) <= s.Height || parts[order[count-1]].rank == always {
			return text
		}
	}
}

// heightOf returns how many lines a text takes on a terminal, which wraps a long row of the table.
func (s Screen) heightOf(text string) (height int) {
	for _, line := range linesOf(text) {
		height += 1 + max(0, utf8.RuneCountInString(line)-1)/s.Width
	}
	return height
}

// announce returns the paragraph that says what was left out, or "" if nothing was.
func (s Screen) announce(omitted []part, lacksDetails bool) string {
	var names, reasons []string
	counts := map[string]int{}
	for _, p := range omitted {
		if counts[p.name] == 0 {
			names = append(names, p.name)
		}
		counts[p.name]++
		if p.reason != "" && !slices.Contains(reasons, p.reason) {
			reasons = append(reasons, p.reason)
		}
	}
	for i, name := range names {
		switch name {
		case aFinding:
			names[i] = fmt.Sprintf("%s (%s)", plaintext.Count(counts[name], "more "+name), plaintext.FirstFew(reasons, 3))
		case aNetwork:
			names[i] = plaintext.Count(counts[name], name)
		}
	}
	if len(names) == 0 && lacksDetails {
		names = []string{"the rest of long lists and names"}
	}
	if len(names) == 0 {
		return ""
	}
	return plaintext.Wrap("Left out:   ", strings.Join(names, ", ")+"; --full prints everything", s.Width)
}
