// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Trace checks an attachment at every place. Where the daemons' answers say nothing newer, it has the same findings as Recorded.
func Trace(now time.Time, e evidence.Evidence) Results {
	a := attachmentOf(now, e)
	results := a.complete(a.checkPlaces())
	if e.Subject == nil {
		return results
	}
	for _, f := range a.recordedFindings() {
		results = a.merge(results, f)
	}
	results = a.allowingForStart(a.withUnexplainedFailure(a.givenDaemons(results)))
	results.removeReferrals()
	return a.withCancelRemedy(results)
}

// Diagnose returns a Trace in its released form.
func Diagnose(now time.Time, e evidence.Evidence) []tracerow.Finding { return Trace(now, e).Rows() }

// Complete makes findings of the results of further checks of an attachment, such as those of its packets.
func Complete(now time.Time, e evidence.Evidence, results Results) Results {
	return attachmentOf(now, e).complete(results)
}

// Findings returns the conclusion from a trace, in the order of SortFindings. It leaves out consequences.
func (all Results) Findings() []finding.Finding {
	findings := []finding.Finding{}
	for i, r := range all {
		if r.isFinding() && (r.Dependency != "" || !r.followsFrom(all[:i])) {
			findings = append(findings, r.Finding)
		}
	}
	SortFindings(findings)
	return findings
}

// followsFrom reports whether a check at an earlier place has found the same outage, its origin, or nothing to check.
func (r Result) followsFrom(earlier Results) bool {
	if r.Place == finding.PlaceDrops || r.Place == finding.PlaceAudit || r.isAboutObject() { // These are not on the attachment's way.
		return false
	}
	var failures []finding.Finding
	for _, e := range earlier {
		if !e.hasFailed() {
			continue
		}
		if e.Reason == r.Reason && e.Impact == finding.Outage || finding.RowOf(e.Reason).Has(finding.NothingAttached) {
			return true
		}
		failures = append(failures, e.Finding)
	}
	_, isConsequence := r.Origin(failures)
	return isConsequence
}

func (r Result) isFinding() bool { return r.Verdict == Failed || r.Verdict == Warning }

// complete gives the failures and warnings the reason, impact, subject and times that their checks have left open.
func (a *attachment) complete(results Results) Results {
	results = slices.Clone(results)
	for i := range results {
		r := &results[i]
		switch r.Verdict {
		case Failed:
			r.Impact = cmp.Or(r.Impact, a.impactOf(r.Reason))
		case Warning:
			r.Impact = cmp.Or(r.Impact, finding.Advice)
		default:
			continue
		}
		if r.Subject == (finding.Subject{Kind: r.Subject.Kind}) {
			r.Subject = a.subject(cmp.Or(r.Subject.Kind, finding.RowOf(r.Reason).Subject))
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
	if f.Impact == finding.Advice || slices.ContainsFunc(results, isSame) || a.hasRechecked(f.Reason) {
		return results
	}
	recorded := resultOf(f)
	if recorded.Place == finding.PlaceDrops { // The attachment doesn't stop there, since its other frames pass.
		recorded.Verdict = Warning
	}
	i := slices.IndexFunc(results, func(r Result) bool { return r.Place == recorded.Place })
	switch {
	case i < 0:
		return append(results, recorded)
	case !results[i].hasFailed():
		results[i] = recorded
	}
	return results
}

// hasRechecked reports whether a trace has newer facts about a reason than the entry.
func (a *attachment) hasRechecked(reason string) bool {
	switch finding.RowOf(reason).Rechecked {
	case finding.ByNode:
		return a.Node != nil
	case finding.ByController:
		return a.Controller != nil && !a.Controller.Busy
	case finding.ByProbes: // A workload without a host to ask gets its verdict from its neighbors, so its entry knows more.
		return a.Node != nil && a.Node.SiteUntested == "" && a.measured().Verdict != sitereport.Unknown
	}
	return false
}

// resultOf returns a finding as the result of a check.
func resultOf(f finding.Finding) Result {
	r := Result{Place: finding.RowOf(f.Reason).Place, Verdict: Warning, Finding: f}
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
	failure.Place = finding.PlaceCall
	results[slices.IndexFunc(results, func(r Result) bool { return r.Place == finding.PlaceCall })] = a.complete(Results{failure})[0]
	return results
}

// sandboxEvents returns the kubelet's newest report of a failed ADD, if the evidence has one.
func sandboxEvents(e evidence.Evidence) []Event {
	for _, line := range slices.Backward(e.Events) {
		if p := podevent.ParseProblem(line); p.Reason == podevent.FailedCreatePodSandBox {
			return []Event{{Reason: p.Reason, Message: sandboxError(p.Message), origin: fromNode}}
		}
	}
	return nil
}
