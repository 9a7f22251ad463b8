// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"maps"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

// ReplaceDependents replaces the policies and QoS whose rules depend on the group k by stand-ins, after a panic in the work on
// that group. Rules that merely stayed as they are might allow what a policy no longer allows.
func (ps *Policies) ReplaceDependents(k rowgroup.Key, bug error) {
	_ = ps.failures.Catcher.Do(derivation.WorkDerive, "the stand-ins for "+k.String(), func() { // the group has a problem already
		switch {
		case k.IsOfPolicy():
			ps.replacePolicy(k.PolicyObject(), bug)
		case k.Kind == rowgroup.KindSet:
			for _, o := range ps.UsingRows(k) {
				ps.replacePolicy(o, bug)
			}
		}
	})
}

// HasStandIn reports whether a stand-in has replaced a policy or QoS.
func (ps *Policies) HasStandIn(o object.Ref) bool {
	return ps.all.Peek(o).isStandIn()
}

// replacePolicy replaces a policy or QoS by a stand-in. If that fails too, the next stand-in does without the selector.
func (ps *Policies) replacePolicy(o object.Ref, bug error) {
	switch obj := ps.all.Peek(o); {
	case obj == nil:
	case !obj.isStandIn():
		ps.storeStandIn(o, standInPolicy(obj.source, obj.policy, bug))
	case obj.policy != nil && !obj.policy.Pods.MatchesAnyLabels():
		ps.storeStandIn(o, standInPolicy(obj.source, nil, bug))
	}
}

// storeStandIn stores the stand-in of a policy or QoS. It stays until the object changes.
func (ps *Policies) storeStandIn(o object.Ref, standIn *policyObject) {
	ps.all.Set(o, nil, false) // the stand-in has the same source as the object, and so would seem to be the same
	ps.all.Set(o, standIn, true)
	ps.failedQoS.Set(o, true, standIn.policy == nil)
	ps.derivations.Begin(rowgroup.Compile(o))
	ps.derivations.MarkDue(rowgroup.Compile(o))
}

// statusOfStandIn returns what to report about a policy or QoS that a stand-in has replaced.
func statusOfStandIn(o object.Ref, obj *policyObject, status Status) Status {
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

// IsKeptForFailedQoS reports whether rows that nothing wants stay, because a QoS that has caused a panic may need them.
// Which address sets its rules refer to is not known, so all of its network stay.
func (ps *Policies) IsKeptForFailedQoS(k rowgroup.Key) bool {
	if k.Kind == rowgroup.KindQoS {
		return ps.failedQoS.Get(k.PolicyObject()) && ps.rows.Get(k).Present
	}
	if k.Kind != rowgroup.KindSet || !ps.rows.Get(k).Present {
		return false
	}
	for o := range ps.failedQoS.All() {
		if ps.rows.Get(rowgroup.Policy(o, k.Network())).Present {
			return true
		}
	}
	return false
}

// standInPolicy returns a policy that allows nothing, or a QoS without rules. The policy isolates what known isolates. If
// known is nil, it isolates all pods of the namespace, in both directions.
func standInPolicy(from *unstructured.Unstructured, known *policy.Policy, bug error) *policyObject {
	obj := &policyObject{source: from, err: bug}
	if from.GetKind() != object.KindPolicy {
		return obj
	}
	var directions []any
	for _, d := range policy.Directions() {
		if known == nil || known.Isolates(d) {
			directions = append(directions, string(d))
		}
	}
	bare := &unstructured.Unstructured{Object: maps.Clone(from.Object)}
	bare.Object["spec"] = map[string]any{"podSelector": map[string]any{}, "policyTypes": directions}
	obj.policy, _ = policy.ParsePolicy(bare) // it returns a policy in any case
	if known != nil {
		obj.policy.Pods = known.Pods
	}
	return obj
}

// isStandIn reports whether a policy or QoS, which may be nil, takes the place of one that has caused a panic.
func (obj *policyObject) isStandIn() bool { return obj != nil && panics.Is(obj.err) }
