// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"errors"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// TestSecurityContextConstraintsGiveNoVerdict has OpenShift's refusal of a user who may not use the constraint that the chart would grant.
func TestSecurityContextConstraintsGiveNoVerdict(t *testing.T) {
	for message, want := range map[string]bool{
		"unable to validate against any security context constraint: [provider privileged: Forbidden: not usable by user or serviceaccount]": false,
		`violates PodSecurity "baseline:latest": host namespaces`:                                                                            true,
	} {
		if got := isRejection(apierrors.NewForbidden(schema.GroupResource{Resource: "pods"}, "node", errors.New(message))); got != want {
			t.Errorf("%s: counts as a rejection: %t", message, got)
		}
	}
}
