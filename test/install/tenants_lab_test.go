//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestMultusGivesTenantsOnlyTheirNetworks has the default installation, and Multus without its namespace isolation.
func TestMultusGivesTenantsOnlyTheirNetworks(t *testing.T) {
	t.Parallel()
	bin := commands(t)
	api := kube.New(t, kube.Options{})
	s := site.New(t, site.Options{Bin: bin, Kube: api, Form: "in-place", Overlays: "../../deploy/overlays", ControllerArgs: []string{"--leader-elect=false"}})
	payroll := s.LAN()
	payroll.Namespace, payroll.Name = "finance", "payroll"
	must(t, s.PutNetwork(payroll))
	must(t, s.PutNetwork(s.LAN()))
	var sensors unstructured.Unstructured
	must(t, yaml.Unmarshal([]byte(`
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: sensors}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}
  network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}}`), &sensors.Object))
	must(t, api.Apply(t.Context(), &sensors))
	kubeconfig, err := api.Kubeconfig("multus", "system:masters")
	must(t, err)
	multus, err := api.NewMultus(s.Lab.Nodes[0], kubeconfig, bin)
	must(t, err)
	sandboxOf := func(namespace, name, annotation, nad string) kube.Sandbox {
		pod := s.Pod(namespace, name, 0, "")
		pod.Annotations = map[string]string{annotation: nad}
		must(t, s.PutPod(pod))
		netns, err := s.Lab.AddNetns(name)
		must(t, err)
		return kube.Sandbox{Pod: pod, ContainerID: name, Netns: netns}
	}

	selected := sandboxOf("default", "selected", podnet.SelectionAnnotation, "sensors")
	poll.Eventually(t, func() error { // The controller has yet to generate the NAD.
		_, err := multus.Add(t.Context(), selected)
		return err
	})
	for _, test := range []struct{ namespace, pod, annotation, nad, refusal string }{
		{"finance", "owner", podnet.SelectionAnnotation, "payroll", ""},
		{"interns", "shared", podnet.SelectionAnnotation, "default/lan", ""},
		{"interns", "secondary", podnet.SelectionAnnotation, "finance/payroll", "is not shared with namespace interns"},
		{"interns", "primary", selection.DefaultNetworkAnnotation, "finance/payroll", "is not shared with namespace interns"},
		{"interns", "unselected", podnet.SelectionAnnotation, "default/sensors", "serves only the namespaces that it selects"},
	} {
		_, err := multus.Add(t.Context(), sandboxOf(test.namespace, test.pod, test.annotation, test.nad))
		if (err == nil) != (test.refusal == "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
			t.Errorf("%+v: the ADD has returned %v", test, err)
		}
	}
}
