// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package install

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestPolicyNamesItsNetwork checks that the API server refuses a MultiNetworkPolicy that would block nothing because it
// names no network, and that such a policy from before the installation can still be edited.
func TestPolicyNamesItsNetwork(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	must(t, plane.InstallCRDs(t.Context()))
	resource := func(version string) schema.GroupVersionResource {
		return schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: version, Resource: "multi-networkpolicies"}
	}
	createPolicy := func(version, name string, annotations map[string]string, dryRun ...string) error {
		u := &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "k8s.cni.cncf.io/" + version, "kind": "MultiNetworkPolicy", "spec": map[string]any{"podSelector": map[string]any{}},
		}}
		u.SetName(name)
		u.SetAnnotations(annotations)
		_, err := plane.Dynamic.Resource(resource(version)).Namespace("default").Create(t.Context(), u, metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	setPolicyFor := func(name, value string) error {
		change := fmt.Appendf(nil, `{"metadata": {"labels": {"edited": "yes"}, "annotations": {%q: %s}}}`, policy.PolicyFor, value)
		_, err := plane.Dynamic.Resource(resource("v1beta1")).Namespace("default").Patch(t.Context(), name, types.MergePatchType, change, metav1.PatchOptions{})
		return err
	}
	isRefusal := func(err error) bool {
		return err != nil && strings.Contains(err.Error(), policy.PolicyFor+" names at least one")
	}

	must(t, createPolicy("v1beta1", "older", nil))
	admin, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	tool(t, "kubectl", "--kubeconfig", admin, "apply", "-f", "install.yaml")
	poll.Eventually(t, poll.True("the refusal of a policy without annotations", func() bool {
		return isRefusal(createPolicy("v1beta1", "new", nil, metav1.DryRunAll))
	}))

	for _, c := range []struct {
		name      string
		err       error
		isRefused bool
	}{
		{"the other version", createPolicy("v1beta2", "a", nil), true},
		{"a misspelled key", createPolicy("v1beta1", "b", map[string]string{"k8s.v1.cni.cncf.io/policyfor": "lan"}), true},
		{"an empty list", createPolicy("v1beta1", "c", map[string]string{policy.PolicyFor: " ,\n"}), true},
		{"a NAD that may come later", createPolicy("v1beta1", "good", map[string]string{policy.PolicyFor: "lan"}), false},
		{"a change to other NADs", setPolicyFor("good", `"dmz, other/lan"`), false},
		{"the removal of the annotation", setPolicyFor("good", "null"), true},
		{"an edit of the older policy", setPolicyFor("older", "null"), false},
		{"the repair of the older policy", setPolicyFor("older", `"lan"`), false},
	} {
		if c.isRefused && !isRefusal(c.err) || !c.isRefused && c.err != nil {
			t.Errorf("%s: got %v, want a refusal: %v", c.name, c.err, c.isRefused)
		}
	}
}
