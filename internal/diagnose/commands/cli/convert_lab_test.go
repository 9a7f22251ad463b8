// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

const objectsWithRanges = `
apiVersion: v1
kind: Pod
metadata: {namespace: ovn-dhcp-ipam, name: controller, labels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}}
spec:
  containers:
  - name: controller
    image: none
    args: [controller, "--static-ranges=[{network: VLAN_7, routedPrefixes: [0.0.0.0/0], subnet: 10.7.0.0/24, namespaces: [edge, edge]}]"]
---
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: lan
  annotations:
    ovn-dhcp-ipam/static-ranges: |
      - {range: 10.1.0.5, subnet: 10.1.0.0/24, namespace: [lab]}
      - {range: 10.1.0.10 - 10.1.0.49, subnet: 10.1.0.0/24, gateway: 10.1.0.1, namespaces: [shop], adopt: true, keepFor: 90m}
spec:
  namespaceSelector: {matchLabels: {a: b}}
  network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}}
`

func TestConvertRanges(t *testing.T) {
	plane := kube.New(t, kube.Options{})
	admin, err := plane.Kubeconfig("admin", "system:masters")
	if err := errors.Join(err, plane.InstallCRDs(t.Context())); err != nil {
		t.Fatal(err)
	}
	apply := func(stream string) {
		for text := range strings.SplitSeq(stream, "\n---\n") {
			object := &unstructured.Unstructured{}
			if err := errors.Join(yaml.Unmarshal([]byte(text), object), plane.Apply(t.Context(), object)); err != nil {
				t.Fatalf("%v:\n%s", err, text)
			}
		}
	}
	apply(objectsWithRanges)
	out, err := printed(t, func() error { return Run(t.Context(), Plugin, []string{"convert-ranges", "--kubeconfig", admin}) })
	if !strings.Contains(fmt.Sprint(err), `of lan: [0]."namespace": unknown field`) {
		t.Errorf("got the error %v, want one that names the invalid item", err)
	}
	for _, want := range []string{"name: vlan-7-000-edge-", "name: VLAN_7", "clusterUserDefinedNetwork: lan", "addresses: 10.1.0.10-10.1.0.49"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	apply(out)
}
