// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package traceview

import (
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
)

// Text returns the trace for a terminal. The conclusion comes last, where the reader is when the command ends.
func (t Attachment) Text(now time.Time, width int) string {
	text := checkLines(t.shown(tracerow.Relevant(t.Findings)), width)
	if packets := t.shown(t.Packets); len(packets) > 0 {
		text += "packets from the pod's interface\n" + checkLines(packets, width)
	}
	if len(t.Needs) > 0 {
		text += "the site must provide\n"
	}
	for _, need := range t.Needs {
		text += plaintext.Wrap("  * ", need, width)
	}
	return text + t.unaskedLines(width) + t.summary() + finding.Text(t.Assessment, now, width)
}

// summary returns the line that ends the checks, unless something has failed.
func (t Attachment) summary() string {
	isNotAsked := func(row tracerow.Finding) bool {
		return row.Place == finding.PlaceDaemon && row.Verdict == assess.Unknown
	}
	switch {
	case t.Failure() != nil, t.NotAsked:
		return ""
	case slices.ContainsFunc(t.Findings, isNotAsked):
		return "nothing has failed, but most checks need the daemons, which were not asked\n"
	}
	return tracerow.Summary(slices.Concat(t.Findings, t.Packets))
}

// checkLines returns the results of checks. The remedies of failures and warnings are left to the conclusion.
func checkLines(rows []tracerow.Finding, width int) (text string) {
	for _, row := range rows {
		text += plaintext.Wrap(tracerow.Columns(row), row.Evidence, width)
		if row.Verdict == assess.Unknown && row.Remedy != "" {
			text += fmt.Sprintln("    what to do:", plaintext.Line(row.Remedy)) // It may end in a command, which must stay on one line.
		}
	}
	return text
}

// shown returns the checks that get a line. Without the daemons, one line stands for all that have no result.
func (t Attachment) shown(rows []tracerow.Finding) []tracerow.Finding {
	return slices.DeleteFunc(slices.Clone(rows), func(row tracerow.Finding) bool { return t.NotAsked && row.Verdict == assess.Unknown })
}

// unaskedLines returns the lines that take the place of the checks which need the daemons.
func (t Attachment) unaskedLines(width int) (text string) {
	if !t.NotAsked {
		return ""
	}
	if a := t.Status; a != nil && a.MAC != "" {
		recorded := fmt.Sprintf("MAC address %s, reachability: %s", a.MAC, a.Reachability)
		if a.Audit != nil {
			recorded += ", audit mode: " + a.Audit.State
		}
		text = plaintext.Wrap("last recorded: ", recorded, width)
	}
	all := slices.Concat(t.Findings, t.Packets)
	unchecked := plaintext.Count(len(all)-len(t.shown(all)), "step")
	if t.PoliciesUnread {
		unchecked += ", including the policies"
	}
	return text + fmt.Sprintf("not checked: %s, for lack of rights such as pods/exec on the daemons\n", unchecked)
}
