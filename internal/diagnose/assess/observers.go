// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// An observer that is turned off finds nothing, which shows neither health nor a fault. This file has what all checks need
// in order to say so.

// ObserverIsOff returns the clause by which every output explains a check that was not made.
func ObserverIsOff(name observer.Name) string {
	return fmt.Sprintf("the observer %s is turned off on the node", name)
}

// turnedOff returns the result of a check that needs a disabled observer.
func turnedOff(name observer.Name) Result {
	return unknown("not checked: %s", ObserverIsOff(name)).forLackOf(name)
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
