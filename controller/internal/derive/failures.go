// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// run runs a derivation, and contains its panic. What the derivation has read until then still makes it due, so it is
// tried again as soon as that changes.
func (st *State) run(work string, k rowgroup.Key, do func()) (err error) {
	st.in.Derivations.Run(k, func() {
		t, subject := derivation.Task{Work: work, Subject: k.String()}, cmp.Or(k.String(), k.Kind.String())
		if k.IsOfPolicy() && st.policies.HasStandIn(k.PolicyObject()) {
			subject = "the stand-in of " + subject
		}
		err = st.in.Failures.Catcher.Do(work, subject, do)
		st.in.Failures.Record(t, func() []object.Ref { return st.blamedFor(k) }, err)
	})
	if err != nil {
		st.ReplacePolicies(k, err)
	}
	return err
}

// blamedFor returns the objects to report on if a derivation panics. These are its network's NADs only if it has no others.
func (st *State) blamedFor(k rowgroup.Key) []object.Ref {
	all := st.AffectedObjects(k)
	own := slices.DeleteFunc(slices.Clone(all), func(o object.Ref) bool { return o.Kind == object.KindNAD })
	if len(own) > 0 || k.Kind == rowgroup.KindSet {
		return own
	}
	return all
}

// ReplacePolicies replaces the policies and QoS whose rules depend on the group k by stand-ins, after a panic in the work on
// that group. Rules that merely stayed as they are might allow what a policy no longer allows.
func (st *State) ReplacePolicies(k rowgroup.Key, bug error) {
	st.policies.ReplaceDependents(k, bug)
}

// Contain calls do, which is the caller's work on one object. If that panics, the object has a problem until the same
// work succeeds. work is as in panics.Catcher.Do.
func (st *State) Contain(work string, o object.Ref, do func()) {
	_ = st.in.Failures.Contain(derivation.Task{Work: work, Subject: o.String()}, derivation.Only(o), do) // TakeFailures reports it
}

// TakeFailures returns the problems of the work that has panicked or recovered since the last call, by a name of that work.
func (st *State) TakeFailures() map[string][]problem.Problem {
	return st.in.Failures.TakeProblems()
}

// FailureOf returns the panic that has kept the rows with key k from being derived, or nil.
func (st *State) FailureOf(k rowgroup.Key) error {
	return st.in.Failures.Of(derivation.Task{Work: derivation.WorkPlan, Subject: k.String()})
}
