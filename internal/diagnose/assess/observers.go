// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// An observer that is turned off finds nothing, which shows neither health nor a fault. This file has what all checks need
// in order to say so.

// ObserverIsOff returns the clause by which every output explains a check that was not made.
func ObserverIsOff(name observer.Name) string {
	return fmt.Sprintf("the observer %s is turned off on the node", name)
}

// turnedOff returns the result of a check that needs a disabled observer.
func turnedOff(name observer.Name) Result {
	return unknown("this check is turned off (observer %s)", name).forLackOf(name)
}

// forLackOf returns the result as that of a check which needs a disabled observer.
func (r Result) forLackOf(name observer.Name) Result {
	r.Verdict = Unknown
	r.TurnedOff = name
	return r
}

// setAsideEmptyAnswer removes the answer of a node whose observer trace is turned off, so that no check can conclude anything
// from its empty fields. The attachment must have its own copy of the evidence.
func (a *attachment) setAsideEmptyAnswer() {
	a.emptyAnswer = nil
	if a.Node.IsTraceOff() {
		a.emptyAnswer = a.Node
		a.Node = nil
	}
}

// isOff reports whether an observer is turned off on the attachment's node. The daemon's answer is newer than the entry.
func (a *attachment) isOff(name observer.Name) bool {
	if answer := a.daemonAnswer(); answer != nil {
		return answer.DisabledObservers.Has(name)
	}
	return a.record.DisabledObservers.Has(name)
}

// daemonAnswer returns the node's answer even if it is empty, or nil. Only its name, dependencies and observers can be relied on.
func (a *attachment) daemonAnswer() *evidence.Node { return cmp.Or(a.Node, a.emptyAnswer) }

// withoutNode returns the result of a check that needs the node's answer, and has none.
func (a *attachment) withoutNode() Result {
	if a.emptyAnswer != nil {
		return turnedOff(observer.Trace)
	}
	return unknown(notAsked)
}

// withAdoptionCaveat adds to the result about a guest without an address that the node doesn't report why it can't adopt one.
func (a *attachment) withAdoptionCaveat(r Result) Result {
	if !a.isOff(observer.Problems) {
		return r
	}
	return r.alsoSeen("an address that it may not adopt can go unreported, because %s", ObserverIsOff(observer.Problems))
}

// uncheckedWhileStarting turns the failed CNI call of a starting pod into a check that is turned off, since only the node's answer
// could show a failure. The finding remains.
func (a *attachment) uncheckedWhileStarting(results Results) Results {
	i := slices.IndexFunc(results, Result.hasFailed)
	if a.emptyAnswer != nil && i >= 0 && results[i].Place == finding.PlaceCall && results[i].Reason == podevent.PodStarting {
		results[i] = results[i].forLackOf(observer.Trace)
	}
	return results
}

// isUncheckedStart reports whether uncheckedWhileStarting has made the result.
func (r Result) isUncheckedStart() bool { return r.TurnedOff != "" && r.Reason == podevent.PodStarting }

// ChecksReachability reports whether a node has both observers that the verdict "reachable" rests on. The probes test the segment,
// and only the inspection notices that one workload's interface is down.
func ChecksReachability(disabled observer.Set) bool {
	return !disabled.Has(observer.SiteProbes) && !disabled.Has(observer.Problems)
}

// adviceNeeds has the phrases by which advice sends its reader to an observer. Other mentions of trace need only the API.
var adviceNeeds = []struct {
	observer observer.Name
	phrases  *regexp.Regexp
}{
	{observer.Capture, regexp.MustCompile(`ovn-dhcp capture`)},
	{observer.Trace, regexp.MustCompile(`trace (network|shows what|shows its error|names|proposes|for the workload|the other pods)`)},
}

// adviceGiven adds to a text that sends its reader to a disabled observer that this must be turned on first.
func adviceGiven(disabled observer.Set, text string) string {
	for _, need := range adviceNeeds {
		caveat := fmt.Sprintf(" (only after you turn the observer %s on)", need.observer)
		if disabled.Has(need.observer) && need.phrases.MatchString(text) && !strings.Contains(text, caveat) {
			text += caveat
		}
	}
	return text
}

// findingGiven applies adviceGiven to a finding. The daemons' messages have advice too, so it includes the observations.
func findingGiven(disabled observer.Set, f finding.Finding) finding.Finding {
	f.Observations = slices.Clone(f.Observations)
	for i, o := range f.Observations {
		f.Observations[i].Text = adviceGiven(disabled, o.Text)
	}
	f.Remedies = slices.Clone(f.Remedies)
	for i, r := range f.Remedies {
		f.Remedies[i].Text = adviceGiven(disabled, r.Text)
	}
	return f
}

// GivenDisabled returns the findings with a caveat on all advice that needs one of the disabled observers.
func GivenDisabled(disabled observer.Set, findings []finding.Finding) []finding.Finding {
	if len(disabled) == 0 {
		return findings
	}
	findings = slices.Clone(findings)
	for i, f := range findings {
		findings[i] = findingGiven(disabled, f)
	}
	return findings
}

// withAdviceCaveats is GivenDisabled for the checks of a trace.
func (a *attachment) withAdviceCaveats(results Results) Results {
	answer := a.daemonAnswer()
	if answer == nil {
		return results
	}
	for i, r := range results {
		results[i].Finding = findingGiven(answer.DisabledObservers, r.Finding)
	}
	return results
}

// DisabledOn returns the observers that the pods of a node's daemon turn off. d may be nil.
func (d *Daemons) DisabledOn(node string) (disabled observer.Set) {
	if d == nil {
		return nil
	}
	for _, pod := range d.Nodes[node] {
		for _, name := range pod.DisabledObservers {
			disabled = disabled.With(name)
		}
	}
	return disabled
}

// NodesWithout returns the nodes on which an observer is turned off. d may be nil.
func (d *Daemons) NodesWithout(name observer.Name) map[string]bool {
	if d == nil {
		return nil
	}
	nodes := map[string]bool{}
	for node := range d.Nodes {
		if d.DisabledOn(node).Has(name) {
			nodes[node] = true
		}
	}
	return nodes
}
