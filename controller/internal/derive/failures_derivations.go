// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// run runs a derivation, and contains its panic. What the derivation has read until then still makes it due, so it is
// tried again as soon as that changes.
func (st *State) run(work string, k rowgroup.Key, do func()) (err error) {
	st.derivations.Run(k, func() {
		t, subject := task{work, k.String()}, cmp.Or(k.String(), k.Kind.String())
		if k.IsOfPolicy() && st.policies.all.Peek(k.PolicyObject()).isStandIn() {
			subject = "the stand-in of " + subject
		}
		err = st.failures.catcher.Do(work, subject, do)
		st.failures.record(t, func() []object.Ref { return st.blamedFor(k) }, err)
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
	_ = st.failures.catcher.Do(workDerive, "the stand-ins for "+k.String(), func() { // the group has a problem already
		switch {
		case k.IsOfPolicy():
			st.replacePolicy(k.PolicyObject(), bug)
		case k.Kind == rowgroup.KindSet:
			for _, o := range st.policies.policiesUsingRows(k) {
				st.replacePolicy(o, bug)
			}
		}
	})
}

// replacePolicy replaces a policy or QoS by a stand-in. If that fails too, the next stand-in does without the selector.
func (st *State) replacePolicy(o object.Ref, bug error) {
	switch obj := st.policies.all.Peek(o); {
	case obj == nil:
	case !obj.isStandIn():
		st.storeStandIn(o, standInPolicy(obj.source, obj.policy, bug))
	case obj.policy != nil && !obj.policy.Pods.MatchesAnyLabels():
		st.storeStandIn(o, standInPolicy(obj.source, nil, bug))
	}
}

// storeStandIn stores the stand-in of a policy or QoS. It stays until the object changes.
func (st *State) storeStandIn(o object.Ref, standIn *policyObject) {
	st.policies.all.Set(o, nil, false) // the stand-in has the same source as the object, and so would seem to be the same
	st.policies.all.Set(o, standIn, true)
	st.failures.qos.Set(o, true, standIn.policy == nil)
	st.derivations.Begin(rowgroup.Compile(o))
	st.derivations.MarkDue(rowgroup.Compile(o))
}

// statusOfStandIn returns what to report about a policy or QoS that a stand-in has replaced.
func statusOfStandIn(o object.Ref, obj *policyObject, status PolicyStatus) PolicyStatus {
	effect := "the rules of this QoS stay as they are"
	if obj.policy != nil {
		effect = "this policy allows nothing to the pods that it selects"
		if obj.policy.Pods.MatchesAnyLabels() {
			effect = "this policy isolates all pods in its namespace, and allows them nothing"
		}
	}
	status.Ours = status.Ours || obj.policy == nil // which networks a QoS selects is not known
	if status.Ours {
		status.Problems = []problem.Problem{problem.New(o, podevent.InternalError, effect+": "+obj.err.Error())}
	}
	return status
}

// isKeptForFailedQoS reports whether rows that nothing wants stay, because a QoS that has caused a panic may need them.
// Which address sets its rules refer to is not known, so all of its network stay.
func (st *State) isKeptForFailedQoS(k rowgroup.Key) bool {
	if k.Kind == rowgroup.KindQoS {
		return st.failures.qos.Get(k.PolicyObject()) && st.Exists(k)
	}
	if k.Kind != rowgroup.KindSet || !st.Exists(k) {
		return false
	}
	for o := range st.failures.qos.All() {
		if st.Exists(rowgroup.Policy(o, k.Network())) {
			return true
		}
	}
	return false
}

// strictestMemberships returns the memberships of a port whose own can't be derived. The port is isolated wherever any
// policy of its namespace isolates, is allowed nothing, and stays under the ACLs for open ports.
func (st *State) strictestMemberships(k rowgroup.Key) (out []membership) {
	h := st.rows.Get(k)
	if !h.present {
		return nil
	}
	n := st.networks.policyNetwork(h.network)
	for _, d := range policy.Directions() {
		out = append(out, membership{rowgroup.Deny(h.network, k.Namespace(), d), n.DenyGroup(k.Namespace(), d).Name, k.PortName()})
	}
	group := rowgroup.Network(h.network)
	for _, client := range h.asForwarded().clients() {
		if client.needsAntiSpoofingACLs() {
			out = append(out, membership{group, guestPortsListName(h.network), k.PortName()}, membership{group, n.OpenGuests().Name, client.mac})
		}
	}
	return out
}

// containedEvaluation is evaluateNADs, in which the NADs that make it panic count as invalid. ok is false if it panics
// whatever the NADs are.
func (nets *networks) containedEvaluation() (d nadDecisions, ok bool) {
	oldestFirst := func() (names []string) {
		for _, n := range slices.SortedFunc(maps.Values(maps.Collect(nets.objects.nads.All())), (*nad).compareAge) {
			names = append(names, n.name)
		}
		return names
	}
	err := nets.failures.catcher.Share(workMerge, "NADs", oldestFirst, func(blamed map[string]error) {
		nets.blamed = blamed
		d = nets.evaluateNADs()
	})
	nets.failures.record(task{workMerge, "NADs"}, func() (ours []object.Ref) {
		for name, n := range nets.objects.nads.All() {
			if n.ours {
				ours = append(ours, object.NAD(name))
			}
		}
		return ours
	}, err)
	return d, err == nil
}
