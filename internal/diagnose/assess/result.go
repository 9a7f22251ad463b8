// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Result is the result of one check of a trace. It always has an observation, but is a complete finding only if its verdict
// is Failed or Warning, or if it is about a starting pod whose CNI call can't be checked.
// A check that fails need not be an outage: running workloads go on without their node's daemon.
type Result struct {
	Place   string
	Verdict Verdict
	// TurnedOff names the observer without which the check was not made.
	TurnedOff observer.Name
	finding.Finding
}

// Results are the checks of a trace, in order.
type Results []Result

// Row returns the result without its finding's subject, impact and causes.
func (r Result) Row() Row {
	return Row{Place: r.Place, Verdict: r.Verdict, Evidence: r.Message(), Remedy: r.Advice(), TurnedOff: r.TurnedOff}
}

// Rows returns the Row of each result.
func (all Results) Rows() (rows []Row) {
	for _, r := range all {
		rows = append(rows, r.Row())
	}
	return rows
}

func (r Result) hasFailed() bool { return r.Verdict == Failed }

// withImpact returns the result with another impact than its reason and verdict would give it.
func (r Result) withImpact(impact finding.Impact) Result {
	r.Impact = impact
	return r
}

// alsoSeen returns the result with a further observation.
func (r Result) alsoSeen(format string, args ...any) Result {
	r.Observations = append(slices.Clip(r.Observations), finding.Observation{Text: fmt.Sprintf(format, args...)})
	return r
}

// withRemedies returns the result with further remedies.
func (r Result) withRemedies(remedies ...finding.Remedy) Result {
	r.Remedies = slices.Concat(r.Remedies, remedies)
	return r
}

// causedBy returns the result with further causes, and their remedies.
func (r Result) causedBy(causes ...finding.Candidate) Result {
	r.Finding = finding.WithCauses(r.Finding, causes...)
	return r
}

// advise returns the result with a step for a person, unless that is "".
func (r Result) advise(step string) Result {
	if step == "" {
		return r
	}
	return r.withRemedies(finding.Remedy{Text: step})
}

func newResult(verdict Verdict, reason, observation string) Result {
	return Result{Verdict: verdict, Finding: finding.Finding{Reason: reason, Observations: []finding.Observation{{Text: observation}}}}
}

// NotChecked returns the result of a check whose tool has failed.
func NotChecked(place string, err error, remedy string) Result {
	r := unknown("%v", err).advise(remedy)
	r.Place = place
	return r
}

func ok(format string, args ...any) Result { return newResult(OK, "", fmt.Sprintf(format, args...)) }

// failed returns a result with its reason's impact. That of a warning is advice.
func failed(reason, format string, args ...any) Result {
	return newResult(Failed, reason, fmt.Sprintf(format, args...))
}

func warning(reason, format string, args ...any) Result {
	return newResult(Warning, reason, fmt.Sprintf(format, args...))
}

func unknown(format string, args ...any) Result {
	return newResult(Unknown, "", fmt.Sprintf(format, args...))
}

func pending(format string, args ...any) Result {
	return newResult(Pending, "", fmt.Sprintf(format, args...))
}

func skipped(format string, args ...any) Result {
	return newResult(Skipped, "", fmt.Sprintf(format, args...))
}
