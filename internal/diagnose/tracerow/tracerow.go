// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package tracerow has one line of a trace in the form that its JSON and package trace have, and prints it.
package tracerow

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
