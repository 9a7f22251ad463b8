// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

const (
	// maxValue is the most bytes of a value in the table.
	maxValue = 64
	// maxNamed is how many nodes a problem names. The table has all of them.
	maxNamed = 5
)

// Text returns the report for a terminal: each finding once, a row for each node, and which checks have not passed. With onlyProblems, the
// table leaves out the nodes that have passed or were skipped.
func (r Report) Text(onlyProblems bool, width int) string {
	var notes, verdicts string
	var findings []finding.Finding
	for _, p := range r.problems() {
		isFinding := p.Verdict == assess.Failed || p.Verdict == assess.Warning
		if isFinding {
			findings = append(findings, p.finding())
		} else {
			notes += p.note(width)
		}
		if isFinding || len(p.nodes) == 0 { // The summary counts only what is unknown about nodes.
			verdicts += plaintext.Wrap("", p.heading(), width)
		}
	}
	assess.SortFindings(findings)
	header := line("network %s (%s)", r.Network, r.Source) + line("%s, MTU %d", r.checked.Location, r.MTU)
	parts := []string{header, strings.TrimPrefix(finding.Text(findings, r.time, width), "\n"), r.table(onlyProblems), notes, r.needs(width), verdicts + r.summary()}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "\n")
}

func (r Report) needs(width int) string {
	if len(r.Needs) == 0 || !slices.ContainsFunc(r.problems(), (*problem).IsAboutSite) {
		return ""
	}
	text := "the physical network must provide\n"
	for _, need := range r.Needs {
		text += plaintext.Wrap("  * ", need, width)
	}
	return text
}

func (r Report) table(onlyProblems bool) string {
	rows := slices.DeleteFunc(slices.Clone(r.Nodes), func(n NodeReport) bool {
		return onlyProblems && (n.Verdict == assess.OK || n.Verdict == assess.Skipped)
	})
	if len(rows) == 0 {
		return ""
	}
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
	cells := []string{"NODE", "RESULT"}
	for _, c := range r.checked.Columns {
		cells = append(cells, c.Heading)
	}
	fmt.Fprintln(w, strings.Join(cells, "\t"))
	for _, row := range rows {
		cells = []string{plaintext.Line(row.Node), mark(row.shownVerdict())}
		for _, c := range r.checked.Columns {
			cells = append(cells, row.cell(c.Place))
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	_ = w.Flush() // a strings.Builder doesn't fail
	return text.String()
}

// cell returns a node's value at a place, with a mark if it is the reason for a problem.
func (n NodeReport) cell(place string) string {
	i := slices.IndexFunc(n.Findings, func(f Check) bool { return f.Place == place })
	if i < 0 || n.Findings[i].TurnedOff != "" {
		return "-"
	}
	value := plaintext.Shorten(plaintext.Escape(n.Findings[i].Value), maxValue)
	switch n.Findings[i].Verdict {
	case assess.Failed, assess.Warning:
		return cmp.Or(value, "error") + " (!)"
	case assess.Unknown:
		return cmp.Or(value, "?")
	}
	return cmp.Or(value, "-")
}

func (r Report) summary() string {
	counts := r.counts()
	var parts []string
	for _, verdict := range []assess.Verdict{assess.OK, assess.Warning, assess.Unknown, assess.Failed, assess.Skipped, turnedOff} {
		if counts[verdict] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[verdict], verdict))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return line("%s: %s", plaintext.Count(len(r.Nodes), "node"), strings.Join(parts, ", "))
}

func mark(verdict assess.Verdict) string {
	if verdict == assess.Failed {
		return "FAILED"
	}
	return string(verdict)
}

func line(format string, args ...any) string {
	return plaintext.Line(fmt.Sprintf(format, args...)) + "\n"
}

// problem is the result of a check, and the nodes that have one with the same place, verdict, reason and likeliest cause.
// Without a known cause, the remedy must be the same.
type problem struct {
	assess.NetworkCheck
	nodes []string
	// varies says that the nodes' observations or remedies differ. NetworkCheck has those of the first.
	varies bool
}

// problems returns what has not passed, the worst first.
func (r Report) problems() (all []*problem) {
	for _, c := range r.checked.Whole {
		if c.Verdict != assess.OK {
			all = append(all, &problem{NetworkCheck: c})
		}
	}
	groups := map[[4]string]*problem{}
	for _, node := range r.checked.Nodes {
		for _, c := range node.Checks {
			if c.Verdict == assess.OK || c.IsConsequence || c.Verdict == assess.Skipped && node.Verdict != assess.Skipped {
				continue
			}
			key := [4]string{c.Place, string(c.Verdict), c.Reason, c.Advice()}
			if cause, isKnown := c.LikeliestCause(); isKnown { // Its remedy may name the node's own relay address.
				key[3] = cause.Text
			}
			if c.TurnedOff != "" {
				key = [4]string{string(c.TurnedOff)} // One note stands for all the checks of an observer.
			}
			if groups[key] == nil {
				groups[key] = &problem{NetworkCheck: c}
				all = append(all, groups[key])
			}
			p := groups[key]
			if len(p.nodes) == 0 || p.nodes[len(p.nodes)-1] != node.Name {
				p.nodes = append(p.nodes, node.Name)
			}
			p.varies = p.varies || p.Message() != c.Message() || p.Advice() != c.Advice()
		}
	}
	slices.SortStableFunc(all, func(a, b *problem) int { return assess.CompareVerdicts(a.Verdict, b.Verdict) })
	return all
}

func (p *problem) heading() string {
	if p.TurnedOff != "" {
		return fmt.Sprintf("%s: %s on %s", turnedOff, p.TurnedOff, plaintext.FirstFew(p.nodes, maxNamed))
	}
	if len(p.nodes) == 0 {
		return fmt.Sprintf("%s: %s", mark(p.Verdict), p.Topic())
	}
	return fmt.Sprintf("%s: %s on %s", mark(p.Verdict), p.Topic(), plaintext.FirstFew(p.nodes, maxNamed))
}

// finding returns one finding that stands for those of all the nodes.
func (p *problem) finding() finding.Finding {
	f := p.Finding
	f.Subject.Node = plaintext.FirstFew(p.nodes, maxNamed)
	if p.varies {
		f.Observations = slices.Clone(f.Observations)
		f.Observations[0].Text = fmt.Sprintf("on %s: %s (-o json has the other nodes)", p.nodes[0], f.Observations[0].Text)
	}
	return f
}

// note returns the text about a check that was not made.
func (p *problem) note(width int) string {
	text := plaintext.Wrap("", p.heading(), width) + plaintext.Wrap("  ", p.finding().Message(), width)
	if len(p.Remedies) > 0 {
		text += plaintext.Wrap("  what to do: ", p.Advice(), width)
	}
	return text
}
