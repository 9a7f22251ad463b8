// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// SizeMargin is how much larger the packets on another node must be to count as larger. Ports differ by the room that they leave
// for two VLAN tags.
const SizeMargin = 12

// Judgement is the conclusion from a Observation.
type Judgement struct {
	Verdict sitereport.Verdict
	// Reason is that of the problem and its Event, or "" if there is nothing to report.
	Reason   string
	Evidence string
	// Causes are the faults that fit the evidence, at most three. The likeliest comes first.
	Causes []finding.Candidate
	// IsAdvisory says that no workload is known to be harmed.
	IsAdvisory bool
	// IsOwn says that the fault is one workload's, and not its whole subnet's.
	IsOwn bool
	// Since is when the evidence was first seen, or the zero Time.
	Since time.Time
}

// IsHarmful reports whether workloads lose traffic.
func (j Judgement) IsHarmful() bool { return j.Reason != "" && !j.IsAdvisory }

// Message returns the evidence with its causes in one line.
func (j Judgement) Message() string { return j.Explain(finding.Finding{}).Message() }

// Problem returns what an entry stores of the judgement. It is the zero value if there is nothing to report.
func (j Judgement) Problem() entryproblem.Problem {
	if j.Reason == "" {
		return entryproblem.Problem{}
	}
	var names []string
	for _, c := range j.Causes {
		names = append(names, c.Name)
	}
	return entryproblem.Problem{Reason: j.Reason, Message: j.Message(), Observation: j.Evidence, Causes: strings.Join(names, ","), Advisory: j.IsAdvisory, IsOwn: j.IsOwn}
}

// JudgementIn returns what a problem has stored of a judgement. It fails without causes, or with one of a newer version.
func JudgementIn(p entryproblem.Problem) (Judgement, bool) {
	ofOlderDaemon, _, _ := strings.Cut(p.Message, "; cause")
	j := Judgement{Reason: p.Reason, Evidence: cmp.Or(p.Observation, ofOlderDaemon), Since: p.SilentSince}
	for name := range strings.SplitSeq(p.Causes, ",") {
		i := slices.IndexFunc(finding.MeasuredCauses, func(c finding.Candidate) bool { return c.Name == name })
		if i < 0 {
			return Judgement{}, false
		}
		j.Causes = append(j.Causes, finding.MeasuredCauses[i])
	}
	return j, true
}

// Explain gives a finding the judgement's evidence, causes and remedies.
func (j Judgement) Explain(f finding.Finding) finding.Finding {
	f.Observations = []finding.Observation{{Text: j.Evidence, Since: j.Since}}
	f.Causes = nil
	f.Remedies = nil
	return finding.WithCauses(f, j.Causes...)
}
