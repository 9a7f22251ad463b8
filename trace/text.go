// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
)

// Text returns a diagnosis for people, with a line for each of its Relevant findings.
func Text(findings []Finding) string { return tracerow.Text(rowsOf(findings)) }

// Relevant returns the findings up to the place where the attachment stops, and those about frames that are or would be dropped.
func Relevant(findings []Finding) []Finding { return findingsOf(tracerow.Relevant(rowsOf(findings))) }

// Lines returns findings for people.
func Lines(findings []Finding) string { return tracerow.Lines(rowsOf(findings)) }

// PacketsText returns what has become of packets, for people.
func PacketsText(findings []Finding) string {
	return "packets from the pod's interface\n" + Lines(findings)
}

// NeedsText returns what the site must provide, for people; "" if there is nothing.
func NeedsText(needs []string) string { return tracerow.NeedsText(needs) }
