// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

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

// SiteJudgement is the conclusion from a SiteObservation.
type SiteJudgement struct {
	Verdict sitereport.Verdict
	// Reason is that of the problem and its Event, or "" if there is nothing to report.
	Reason   string
	Evidence string
	// Causes are the faults that fit the evidence, at most three. The likeliest comes first.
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

// Message returns the evidence with its causes in one line.
func (j SiteJudgement) Message() string { return j.result(Failed).Message() }

func (j SiteJudgement) result(verdict Verdict) Result {
	r := newResult(verdict, j.Reason, j.Evidence).causedBy(j.Causes...)
	r.Observations[0].Since = j.Since
	if j.IsOwn {
		r.Subject.Kind = finding.Workload
	}
	if j.IsAdvisory {
		return r.withImpact(finding.Advice)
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
	return entryproblem.Problem{Reason: j.Reason, Message: j.Message(), Observation: j.Evidence, Causes: strings.Join(names, ","), Advisory: j.IsAdvisory, IsOwn: j.IsOwn}
}

// judgementIn returns what a problem has stored of a judgement. It fails without causes, or with one of a newer version.
func judgementIn(p entryproblem.Problem) (SiteJudgement, bool) {
	ofOlderDaemon, _, _ := strings.Cut(p.Message, "; cause")
	j := SiteJudgement{Reason: p.Reason, Evidence: cmp.Or(p.Observation, ofOlderDaemon), Since: p.SilentSince}
	for name := range strings.SplitSeq(p.Causes, ",") {
		i := slices.IndexFunc(measuredCauses, func(c Cause) bool { return c.Name == name })
		if i < 0 {
			return SiteJudgement{}, false
		}
		j.Causes = append(j.Causes, measuredCauses[i])
	}
	return j, true
}

// explain gives a finding the judgement's evidence, causes and remedies.
func (j SiteJudgement) explain(f finding.Finding) finding.Finding {
	f.Observations = []finding.Observation{{Text: j.Evidence, Since: j.Since}}
	f.Causes = nil
	f.Remedies = nil
	return withCauses(f, j.Causes...)
}
