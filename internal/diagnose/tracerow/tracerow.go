// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package tracerow has one line of a trace in the form that its JSON and package trace have, and prints it.
package tracerow

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Verdict is the state of an attachment at one place.
type Verdict string

// These are the verdicts.
const (
	OK      Verdict = "ok"
	Failed  Verdict = "failed"
	Warning Verdict = "warning"
	// Unknown says that the evidence could not be obtained.
	Unknown Verdict = "unknown"
	// Pending says that the attachment has not come to this place yet.
	Pending Verdict = "pending"
	// Skipped says that the check doesn't apply to this kind of attachment.
	Skipped Verdict = "skipped"
)

// Finding is what was found out at one place.
type Finding struct {
	Place    string  `json:"place"`
	Verdict  Verdict `json:"verdict"`
	Evidence string  `json:"evidence"`
	// Remedy says what to do, "" for nothing.
	Remedy string `json:"remedy,omitempty"`
}

// Stop returns the first finding that Failed, nil if there is none.
func Stop(findings []Finding) *Finding {
	for i := range findings {
		if findings[i].Verdict == Failed {
			return &findings[i]
		}
	}
	return nil
}

// Text returns a diagnosis for people, with a line for each of its Relevant findings.
func Text(findings []Finding) string { return Lines(Relevant(findings)) + Summary(findings) }

// Summary returns the line that ends a diagnosis, or "" if it stops somewhere.
func Summary(findings []Finding) string {
	switch {
	case Stop(findings) != nil:
		return ""
	case slices.ContainsFunc(findings, func(f Finding) bool { return f.Place == finding.PlaceGateway && f.Verdict == Unknown }):
		return "nothing has failed, but the node could not confirm that the workload reaches the physical network\n"
	case slices.ContainsFunc(findings, func(f Finding) bool { return f.Verdict != OK && f.Verdict != Skipped }):
		return "nothing has failed\n"
	}
	return "all in order\n"
}

// Relevant returns the findings up to the place where the attachment stops, and those about frames that are or would be dropped.
func Relevant(findings []Finding) (relevant []Finding) {
	hasStopped := false
	for _, f := range findings {
		if !hasStopped || (f.Place == finding.PlaceDrops || f.Place == finding.PlaceAudit) && f.Verdict != OK {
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

// Columns returns the verdict and the place, which begin the line of a finding.
func Columns(f Finding) string {
	mark := string(f.Verdict)
	if f.Verdict == Failed {
		mark = "FAILED"
	}
	return fmt.Sprintf("  %-8s %-20s ", mark, f.Place)
}

func line(f Finding) string {
	text := Columns(f) + podnet.Printable(f.Evidence) + "\n"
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
	text := "the physical network must provide\n"
	for _, need := range needs {
		text += "  * " + podnet.Printable(need) + "\n"
	}
	return text
}
