// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"
	"strings"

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
}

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
	return newResult(verdict, "", j.Evidence).as(j.Reason).causedByOneOf(j.Causes...)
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
	return entryproblem.Problem{Reason: j.Reason, Message: j.Message(), Causes: strings.Join(names, ",")}
}

// findingInProblem returns the reason, observation, causes and remedies of an entry's problem. Without names of causes, or with a
// name of a newer version, the whole message is the observation.
func findingInProblem(p entryproblem.Problem) finding.Finding {
	var causes []Cause
	for name := range strings.SplitSeq(p.Causes, ",") {
		i := slices.IndexFunc(measuredCauses, func(c Cause) bool { return c.Name == name })
		if i < 0 {
			return failed("", "%s", p.Message).as(p.Reason).Finding
		}
		causes = append(causes, measuredCauses[i])
	}
	evidence := strings.TrimSuffix(p.Message, SiteJudgement{Causes: causes}.Message())
	return failed("", "%s", evidence).as(p.Reason).causedByOneOf(causes...).Finding
}
