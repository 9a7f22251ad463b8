// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Trace checks an attachment at every place. Where the daemons' answers say nothing newer, it has the same findings as Recorded.
func Trace(now time.Time, e Evidence) Results {
	a := attachmentOf(now, e)
	results := a.complete(a.checkPlaces())
	if e.Subject == nil {
		return results
	}
	for _, f := range a.recordedFindings() {
		results = a.merge(results, f)
	}
	results = a.allowingForStart(a.withUnexplainedFailure(results))
	results.removeReferrals()
	return a.withCancelRemedy(results)
}

// Diagnose returns a Trace in its released form.
func Diagnose(now time.Time, e Evidence) []tracerow.Finding { return Trace(now, e).Rows() }

// Complete makes findings of the results of further checks of an attachment, such as those of its packets.
func Complete(now time.Time, e Evidence, results Results) Results {
	return attachmentOf(now, e).complete(results)
}

// Findings returns the conclusion from a trace, the worst first. It leaves out what may be a consequence of an outage at an
// earlier place.
func (all Results) Findings() []finding.Finding {
	findings := []finding.Finding{}
	hasStopped := false
	for _, r := range all {
		isIndependent := r.Place == PlaceDrops || r.Place == PlaceAudit || r.isAboutObject()
		if !r.isFinding() || hasStopped && !isIndependent {
			continue
		}
		findings = append(findings, r.Finding)
		hasStopped = hasStopped || r.explainsLaterFailures()
	}
	finding.SortByImpact(findings)
	return findings
}

func (r Result) explainsLaterFailures() bool {
	hasNoAttachment := r.Place == placePod || r.Reason == reasonPodStarting || r.Reason == reasonMisdirected
	return r.hasFailed() && (r.Impact == finding.Outage || hasNoAttachment)
}

func (r Result) isFinding() bool { return r.Verdict == Failed || r.Verdict == Warning }

// complete gives the failures and warnings the reason, impact, subject and times that their checks have left open.
func (a *attachment) complete(results Results) Results {
	results = slices.Clone(results)
	for i := range results {
		r := &results[i]
		switch r.Verdict {
		case Failed:
			r.Reason = cmp.Or(r.Reason, failureReasons[r.Place], reasonCheckFailed)
			r.Impact = cmp.Or(r.Impact, a.impactOf(r.Reason))
		case Warning:
			r.Reason = cmp.Or(r.Reason, warningReasons[r.Place], reasonCheckWarned)
			r.Impact = cmp.Or(r.Impact, finding.Advice)
		default:
			continue
		}
		if r.Subject == (finding.Subject{Kind: r.Subject.Kind}) {
			r.Subject = a.subject(cmp.Or(r.Subject.Kind, meaningOf(r.Reason).kind))
		}
		r.Observations = slices.Clone(r.Observations)
		for j, o := range r.Observations {
			r.Observations[j].Time = cmp.Or(o.Time, a.now.UTC().Truncate(time.Second))
		}
	}
	return results
}

// merge adds a recorded finding to a trace, unless a check has found the same or knows better.
func (a *attachment) merge(results Results, f finding.Finding) Results {
	isSame := func(r Result) bool { return r.isFinding() && r.Reason == f.Reason && !r.isAboutObject() }
	if f.Impact == finding.Advice || slices.ContainsFunc(results, isSame) {
		return results
	}
	m := meaningOf(f.Reason)
	if m.isRechecked != nil && m.isRechecked(a) {
		return results
	}
	recorded := resultOf(f)
	if m.place == PlaceDrops { // The attachment doesn't stop there, since its other frames pass.
		recorded.Verdict = Warning
	}
	i := slices.IndexFunc(results, func(r Result) bool { return r.Place == m.place })
	switch {
	case i < 0:
		return append(results, recorded)
	case !results[i].hasFailed():
		results[i] = recorded
	}
	return results
}

// resultOf returns a finding as the result of a check.
func resultOf(f finding.Finding) Result {
	r := Result{Place: meaningOf(f.Reason).place, Verdict: Warning, Finding: f}
	if f.Impact == finding.Outage {
		r.Verdict = Failed
	}
	return r
}

// withUnexplainedFailure fails the CNI call of an attachment that doesn't work, if no other place has failed.
func (a *attachment) withUnexplainedFailure(results Results) Results {
	failure, isBroken := a.unexplainedFailure()
	if !isBroken || slices.ContainsFunc(results, Result.hasFailed) {
		return results
	}
	failure.Place = placeCall
	results[slices.IndexFunc(results, func(r Result) bool { return r.Place == placeCall })] = a.complete(Results{failure})[0]
	return results
}

// sandboxEvents returns the kubelet's newest report of a failed ADD, if the evidence has one.
func (e Evidence) sandboxEvents() []Event {
	for _, line := range slices.Backward(e.Events) {
		if p := podevent.ParseProblem(line); p.Reason == podevent.FailedCreatePodSandBox {
			return []Event{{Reason: p.Reason, Message: sandboxError(p.Message), origin: fromNode}}
		}
	}
	return nil
}
