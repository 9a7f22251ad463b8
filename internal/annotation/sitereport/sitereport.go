// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sitereport stores in an attachment's entry whether its node has found the site reachable.
package sitereport

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"

// Verdict says whether frames of full size pass between a workload and the site.
type Verdict string

// These are the verdicts. Their values are public.
const (
	Reachable   Verdict = "reachable"
	Unreachable Verdict = "unreachable"
	Unknown     Verdict = "unknown"
)

// Report is what an entry stores of the node's measurement. An entry has none while the verdict is Unknown. The evidence for
// Unreachable is among the entry's problems.
type Report struct {
	Verdict Verdict `json:"verdict"`
	// IgnoresProbes says that the site answers a guest, but no ARP probe from a new MAC address. Node daemons of v0.6.0 need
	// that as the target of a migration.
	IgnoresProbes bool `json:"ignores_probes,omitempty"`
	// NeverAnswered says that the verdict doesn't rest on a reply from the gateway, so a restarted daemon must not miss one.
	NeverAnswered bool `json:"never_answered,omitempty"`
	// PassedBefore is the size of packets that the site has stopped answering. A restarted daemon needs it to keep the verdict.
	PassedBefore int `json:"passed_before,omitempty"`
}

const field = entry.Extra[Report](entry.Reachability)

// ReportIn returns the report in an entry of a pod's annotation.
func ReportIn(annotation, nadKey string) Report { return ReportsIn(annotation).Of(nadKey) }

// Reports holds the reports in a pod's annotation.
type Reports struct{ byNADKey map[string]*Report }

// ReportsIn reads the reports of all of a pod's attachments at once.
func ReportsIn(annotation string) Reports { return Reports{field.Read(annotation)} }

// Of returns an attachment's report. Without one, the verdict is Unknown.
func (all Reports) Of(nadKey string) Report {
	r := all.byNADKey[nadKey]
	if r == nil || r.Verdict != Reachable && r.Verdict != Unreachable {
		return Report{Verdict: Unknown}
	}
	return *r
}

// Write returns the value of a pod's annotation with the report in an entry.
func (r Report) Write(annotation, nadKey string) (string, error) {
	if r.Verdict != Reachable && r.Verdict != Unreachable {
		return field.Write(annotation, nadKey, nil)
	}
	return field.Write(annotation, nadKey, &r)
}
