// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tracerow

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Text returns a diagnosis for people, with a line for each of its Relevant findings.
func Text(findings []Finding) string {
	text := Lines(Relevant(findings))
	switch {
	case Stop(findings) != nil:
		return text
	case slices.ContainsFunc(findings, func(f Finding) bool { return f.Verdict != OK && f.Verdict != Skipped }):
		return text + "nothing has failed\n"
	}
	return text + "all in order\n"
}

// Relevant returns the findings up to the place where the attachment stops, and those about frames that are or would be dropped.
func Relevant(findings []Finding) (relevant []Finding) {
	hasStopped := false
	for _, f := range findings {
		if !hasStopped || (f.Place == PlaceDrops || f.Place == PlaceAudit) && f.Verdict != OK {
			relevant = append(relevant, f)
		}
		hasStopped = hasStopped || f.Verdict == Failed
	}
	return relevant
}

// Lines returns findings for people.
func Lines(findings []Finding) (text string) {
	for _, f := range findings {
		text += line(f)
	}
	return text
}

func line(f Finding) string {
	mark := string(f.Verdict)
	if f.Verdict == Failed {
		mark = "FAILED"
	}
	text := fmt.Sprintf("  %-8s %-20s %s\n", mark, f.Place, podnet.Printable(f.Evidence))
	if f.Remedy != "" {
		text += fmt.Sprintf("  %-8s %-20s %s\n", "", "what to do:", podnet.Printable(f.Remedy))
	}
	return text
}

// NeedsText returns what the site must provide, for people; "" if there is nothing.
func NeedsText(needs []string) string {
	if len(needs) == 0 {
		return ""
	}
	text := "the site must provide\n"
	for _, need := range needs {
		text += "  * " + podnet.Printable(need) + "\n"
	}
	return text
}
