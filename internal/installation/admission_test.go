// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"slices"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

func TestGapsOfAdmission(t *testing.T) {
	binding := func(policy string, action admissionv1.ValidationAction) admissionv1.ValidatingAdmissionPolicyBindingSpec {
		return admissionv1.ValidatingAdmissionPolicyBindingSpec{PolicyName: policy, ValidationActions: []admissionv1.ValidationAction{action}}
	}
	a := Admission{Policies: sets.New("a", "unbound", "warns"), Bindings: map[string]admissionv1.ValidatingAdmissionPolicyBindingSpec{
		"a": binding("a", admissionv1.Deny), "a-too": binding("a", admissionv1.Deny), "orphan": binding("orphan", admissionv1.Deny), "warns": binding("warns", admissionv1.Warn),
	}}
	want := []string{
		"ValidatingAdmissionPolicyBinding gone does not exist",
		"ValidatingAdmissionPolicy orphan does not exist",
		"ValidatingAdmissionPolicyBinding unbound does not exist",
		"ValidatingAdmissionPolicyBinding warns lacks Deny in its validationActions",
	}
	if got := a.Gaps([]string{"a", "a-too", "gone"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
