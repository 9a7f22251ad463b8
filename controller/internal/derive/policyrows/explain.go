// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

// describeEnforcement returns a sentence that tells the user what is still enforced of a policy that has problems.
// networks are the networks on which the policy has rows.
func (obj *policyObject) describeEnforcement(networks []string) string {
	p := obj.policy
	if len(networks) == 0 {
		return "ovn-dhcp-ipam does not enforce this policy on any network, and blocks no traffic for it"
	}
	where := "network " + networks[0]
	if len(networks) > 1 {
		where = "networks " + strings.Join(networks, ", ")
	}
	if obj.err == nil {
		return "the policy is enforced only on " + where
	}
	if len(validation.IsDNS1123Label(p.Namespace)) > 0 {
		return "the policy protects no pod of a valid namespace"
	}
	pods := "the pods that it selects in namespace " + p.Namespace
	if p.Pods.MatchesAnyLabels() {
		pods = "all pods in namespace " + p.Namespace
		if selector, ok, _ := unstructured.NestedMap(obj.source.Object, "spec", "podSelector"); !ok || len(selector) > 0 {
			pods += " (spec.podSelector has no readable requirement)"
		}
	}
	var directions []string
	for _, d := range policy.Directions() {
		if p.Isolates(d) {
			directions = append(directions, strings.ToLower(string(d)))
		}
	}
	return fmt.Sprintf("until you fix the policy, it blocks %s on %s for %s, except what other policies allow",
		strings.Join(directions, " and "), where, pods)
}

// MeantFor returns the policies that select a port's pod, and apply to its network or may be meant to. The value says whether a
// policy applies there because it names a NAD of that network. After a typo in policy-for, it may only be retained there.
func (ps *Policies) MeantFor(k rowgroup.Key, podLabels map[string]string) map[object.Ref]bool {
	meant := map[object.Ref]bool{}
	namespace, network := k.Namespace(), ps.networks.NetworkOfPort(k)
	for o, obj := range ps.all.All() {
		if obj.policy == nil || o.Namespace != namespace || !obj.policy.Pods.Matches(namespace, ps.objects.NamespaceLabels(namespace), podLabels) {
			continue
		}
		applies := ps.networksByObject[o][network]
		isOnlyRetained := slices.Contains(ps.retainedOn[o], network) && !slices.Contains(obj.policy.NADs, k.NAD())
		if applies || ps.namesUnknownNetwork(obj) {
			meant[o] = applies && !isOnlyRetained
		}
	}
	return meant
}

// namesUnknownNetwork reports whether a policy's annotation is missing, can't be read, or names a NAD that doesn't exist.
func (ps *Policies) namesUnknownNetwork(obj *policyObject) bool {
	written := strings.Split(obj.source.GetAnnotations()[policy.PolicyFor], ",")
	isUnreadable := obj.err != nil && len(written) > len(obj.policy.NADs)
	return isUnreadable || slices.ContainsFunc(obj.policy.NADs, func(nad string) bool { return ps.objects.NADs.Peek(nad) == nil })
}

// NADOf returns a NAD that a policy or QoS is meant for, or "". It prefers one that is missing or rejected.
func (ps *Policies) NADOf(o object.Ref) string {
	if obj := ps.all.Peek(o); obj != nil && obj.policy != nil && len(obj.policy.NADs) > 0 {
		unusable := slices.IndexFunc(obj.policy.NADs, func(nad string) bool {
			return ps.objects.NADs.Peek(nad) == nil || ps.networks.NADs.Peek(nad).Reason != ""
		})
		return obj.policy.NADs[max(unusable, 0)]
	}
	for _, network := range slices.Sorted(maps.Keys(ps.networksByObject[o])) {
		if nads := ps.networks.Served.Peek(network); len(nads) > 0 {
			return nads[0].Name
		}
	}
	return ""
}
