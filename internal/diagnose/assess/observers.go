// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"slices"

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

// TraceIsLimited follows an output with findings, whose remedies may send the reader to trace.
const TraceIsLimited = "trace shows causes on a node only after you turn the observer trace on"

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
