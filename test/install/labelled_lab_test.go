//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const labelledNetwork = `
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: lan
  uid: some-uid
  labels: {ovn-dhcp-ipam/serve: "true"}
spec:
  namespaceSelector: {}
  network:
    topology: Localnet
    localnet: {role: Secondary, physicalNetworkName: physnet, vlan: {mode: Access, access: {id: 7}}, ipam: {mode: DHCP}}`

// TestLabelledNetworks writes NADs as OVN-Kubernetes does. The API server must turn them into those that our controller would
// generate, or reject them.
func TestLabelledNetworks(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	must(t, plane.InstallCRDs(t.Context()))
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	install := func(values string) {
		tool(t, "helm", "upgrade", "--install", "ipam", "chart", "--kubeconfig", kubeconfig, "--namespace", namespace, "--create-namespace", "--set", values)
	}
	network := &v1.ClusterUserDefinedNetwork{}
	must(t, yaml.Unmarshal([]byte(labelledNetwork), network))
	theirs := cudn.Render(network, "default", "ovn-k8s-cni-overlay")
	write := func(name string, dryRun ...string) (config string, err error) {
		object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(theirs)
		must(t, err)
		u := &unstructured.Unstructured{Object: object}
		u.SetName(name)
		nads := plane.Dynamic.Resource(kube.ResourceOf(u.GroupVersionKind())).Namespace("default")
		stored, err := nads.Apply(t.Context(), name, u, metav1.ApplyOptions{FieldManager: "ovnkube", Force: true, DryRun: dryRun})
		return field(t, stored, ".spec.config"), err
	}
	awaitRejection := func(name, message string) {
		t.Helper()
		poll.Eventually(t, func() error {
			if config, err := write(name, metav1.DryRunAll); err == nil || !strings.Contains(err.Error(), message) {
				return fmt.Errorf("want %q, got %s and %v", message, config, err)
			}
			return nil
		})
	}
	awaitConfig := func(name, want string) {
		t.Helper()
		poll.Eventually(t, func() error {
			config, err := write(name)
			var got, wanted map[string]any
			if err := errors.Join(err, json.Unmarshal([]byte(config), &got), json.Unmarshal([]byte(want), &wanted)); err != nil {
				return err
			}
			if diff := cmp.Diff(wanted, got); diff != "" {
				return errors.New(diff)
			}
			return nil
		})
	}
	ours := func() string { return cudn.Render(network, "default", "ovn-dhcp").Spec.Config }

	awaitConfig("older", theirs.Spec.Config)
	install("form=interconnect")
	awaitRejection("lan", "labelledNetworks=true")
	install("form=interconnect,labelledNetworks=true")
	awaitConfig("lan", ours())
	awaitConfig("older", theirs.Spec.Config)

	network.Annotations = map[string]string{
		cudn.AnnotationAnswer: "ovn", cudn.AnnotationBorrowVF: "never", cudn.AnnotationGuestClientID: "mac", cudn.AnnotationIPv4: "dhcp",
		cudn.AnnotationIPv6: "auto", cudn.AnnotationLearn: "all", cudn.AnnotationStartWithoutLease: "true", cudn.AnnotationRelease: `"},"vlanID":"9`,
	}
	theirs.Annotations = network.Annotations
	awaitConfig("lan", ours())
	theirs.Spec.Config = strings.Replace(theirs.Spec.Config, `"ipam":{"type":"dhcp"},`, "", 1)
	awaitConfig("ipam-disabled", ours())

	theirs.Labels["ovn-dhcp-ipam/serve"] = "yes"
	awaitRejection("mistyped", `"yes" must be true or false`)
	delete(theirs.Labels, "ovn-dhcp-ipam/serve")
	awaitRejection("lan", "can't change")
	awaitConfig("unlabelled", theirs.Spec.Config)
}
