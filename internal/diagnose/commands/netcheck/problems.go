// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// problem is the result of a check, and the nodes that have one with the same place, verdict, reason and remedy.
type problem struct {
	assess.NetworkCheck
	nodes []string
	// varies says that the nodes' observations differ. NetworkCheck has those of the first.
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
			if groups[key] == nil {
				groups[key] = &problem{NetworkCheck: c}
				all = append(all, groups[key])
			}
			p := groups[key]
			p.nodes = append(p.nodes, node.Name)
			p.varies = p.varies || p.Message() != c.Message()
		}
	}
	slices.SortStableFunc(all, func(a, b *problem) int { return assess.CompareVerdicts(a.Verdict, b.Verdict) })
	return all
}

func (p *problem) heading() string {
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
