// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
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

// SiteJudgement is the conclusion from a SiteObservation.
type SiteJudgement struct {
	Verdict sitereport.Verdict
	// Reason is that of the problem and its Event, or "" if there is nothing to report.
	Reason   string
	Evidence string
	// Causes are the faults that fit the evidence, at most three. If there are several, the node can't tell them apart, and so
	// the cause is unknown.
	Causes []Cause
	// IsAdvisory says that no workload is known to be harmed.
	IsAdvisory bool
	// IsOwn says that the fault is one workload's, and not its whole subnet's.
	IsOwn bool
	// Since is when the evidence was first seen, or the zero Time.
	Since time.Time
}

// IsHarmful reports whether workloads lose traffic.
func (j SiteJudgement) IsHarmful() bool { return j.Reason != "" && !j.IsAdvisory }

// Message returns the evidence with its cause in one line. That has no remedies, so it names the candidates for an unknown cause.
func (j SiteJudgement) Message() string {
	message := j.result(Failed).Message()
	if len(j.Causes) < 2 {
		return message
	}
	var items []string
	for i, c := range j.Causes {
		items = append(items, fmt.Sprintf("(%d) %s", i+1, c.Text))
	}
	return message + "; rule out: " + strings.Join(items, "; ")
}

func (j SiteJudgement) result(verdict Verdict) Result {
	r := newResult(verdict, j.Reason, j.Evidence).causedByOneOf(j.Causes...)
	r.Observations[0].Since = j.Since
	if j.IsOwn {
		r.Subject.Kind = finding.Workload
	}
	if j.IsAdvisory {
		return r.withImpact(finding.Advice)
	}
	return r
}

// causedByOneOf names a cause only if it is the only candidate. Otherwise the candidates become the next steps.
func (r Result) causedByOneOf(candidates ...Cause) Result {
	if len(candidates) < 2 {
		return r.causedBy(candidates...)
	}
	r.Causes = []finding.Cause{finding.UnknownCause}
	for _, c := range candidates {
		r = r.withRemedies(finding.Remedy{Cause: finding.UnknownCause.Name, Text: fmt.Sprintf("%s (to rule out: %s)", c.Remedy, c.Text)})
	}
	return r
}

// Problem returns what an entry stores of the judgement. It is the zero value if there is nothing to report.
func (j SiteJudgement) Problem() entryproblem.Problem {
	if j.Reason == "" {
		return entryproblem.Problem{}
	}
	var names []string
	for _, c := range j.Causes {
		names = append(names, c.Name)
	}
	return entryproblem.Problem{Reason: j.Reason, Message: j.Message(), Causes: strings.Join(names, ","), Advisory: j.IsAdvisory, IsOwn: j.IsOwn}
}

// withMeasuredCauses adds to the finding for an entry's problem what the node's probes have found. Without names of causes, or with
// a name of a newer version, the whole message stays the observation.
func (a *attachment) withMeasuredCauses(f finding.Finding, p entryproblem.Problem) finding.Finding {
	if p.IsOwn {
		f.Subject = a.subject(finding.Workload)
	}
	var j SiteJudgement
	for name := range strings.SplitSeq(p.Causes, ",") {
		i := slices.IndexFunc(measuredCauses, func(c Cause) bool { return c.Name == name })
		if i < 0 {
			return f
		}
		j.Causes = append(j.Causes, measuredCauses[i])
	}
	j.Evidence = strings.TrimSuffix(p.Message, j.Message())
	measured := j.result(Failed)
	f.Observations = measured.Observations
	f.Causes = measured.Causes
	f.Remedies = measured.Remedies
	return f
}
