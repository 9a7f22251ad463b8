// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
)

// text returns the trace for a terminal. The conclusion comes last, where the reader is when the command ends.
func (t tracedAttachment) text(now time.Time, width int) string {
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
func (t tracedAttachment) summary() string {
	isNotAsked := func(row tracerow.Finding) bool {
		return row.Place == finding.PlaceDaemon && row.Verdict == assess.Unknown
	}
	switch {
	case t.failure() != nil, t.NotAsked:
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
