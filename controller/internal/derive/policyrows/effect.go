// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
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
