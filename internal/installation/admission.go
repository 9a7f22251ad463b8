// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"maps"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// BindingsAnnotation is on the pod templates of the daemons. It lists the ValidatingAdmissionPolicyBindings that the same manifests
// have, separated by commas. So the list is right for any version and any form of the installation.
const BindingsAnnotation = "ovn-dhcp-ipam/admission-bindings"

// namePrefix begins the names of our admission policies and their bindings.
const namePrefix = "ovn-dhcp-ipam-"

// Admission has those of a cluster's validating admission policies that are ours.
type Admission struct {
	Policies sets.Set[string]
	// Bindings are by their names.
	Bindings map[string]admissionv1.ValidatingAdmissionPolicyBindingSpec
}

// Admission reads the policies and their bindings.
func (c *Cluster) Admission(ctx context.Context) (Admission, error) {
	a := Admission{Policies: sets.New[string](), Bindings: map[string]admissionv1.ValidatingAdmissionPolicyBindingSpec{}}
	api := c.typed.AdmissionregistrationV1()
	policies, err := api.ValidatingAdmissionPolicies().List(ctx, metav1.ListOptions{})
	if err != nil {
		return a, err
	}
	for _, policy := range policies.Items {
		if strings.HasPrefix(policy.Name, namePrefix) {
			a.Policies.Insert(policy.Name)
		}
	}
	bindings, err := api.ValidatingAdmissionPolicyBindings().List(ctx, metav1.ListOptions{})
	if err != nil {
		return a, err
	}
	for _, binding := range bindings.Items {
		if strings.HasPrefix(binding.Name, namePrefix) {
			a.Bindings[binding.Name] = binding.Spec
		}
	}
	return a, nil
}

// Gaps returns a clause for each policy that is not in force. It expects the bindings that have some names, and for each policy
// the binding with that policy's name.
func (a Admission) Gaps(expected []string) (gaps []string) {
	names := a.Policies.Clone().Insert(expected...).Insert(slices.Collect(maps.Keys(a.Bindings))...)
	for _, name := range sets.List(names) {
		switch binding, exists := a.Bindings[name]; {
		case !exists:
			gaps = append(gaps, "ValidatingAdmissionPolicyBinding "+name+" does not exist")
		case !a.Policies.Has(binding.PolicyName):
			gaps = append(gaps, "ValidatingAdmissionPolicy "+binding.PolicyName+" does not exist")
		case !slices.Contains(binding.ValidationActions, admissionv1.Deny):
			gaps = append(gaps, "ValidatingAdmissionPolicyBinding "+name+" lacks Deny in its validationActions")
		}
	}
	return slices.Compact(gaps)
}
