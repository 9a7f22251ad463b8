// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

func TestOneNamespaceCannotTakeAllResources(t *testing.T) {
	var requests []request
	add := func(namespace string, vlans int) {
		for vlan := range vlans {
			created := time.Unix(int64(len(requests)), 0)
			requests = append(requests, request{namespace: namespace, created: created, on: state.Segment{PhysicalNetwork: namespace, VLAN: vlan}})
		}
	}
	add("earlier", 200)
	add("greedy", 1000)
	add("later", 10)
	chosen, leftOut := choose(requests)
	counts := map[string]int{}
	for on := range chosen {
		counts[on.PhysicalNetwork]++
	}
	if counts["earlier"] != 200 || counts["later"] != 10 || len(chosen) != noderesource.MaxResources || leftOut != len(requests)-len(chosen) {
		t.Errorf("the namespaces have got %v, and %d NADs are left out", counts, leftOut)
	}
}

func TestLayer3ResourceNeedsSubnet(t *testing.T) {
	const config = `{"cniVersion": "1.0.0", "name": "green", "type": "ovn-dhcp", "topology": "layer3", "subnets": "10.50.0.0/16",
		"ipam": {"type": "dhcp", "relay": {"server": "10.2.0.2", "address": "10.1.0.50/24", "nextHop": "10.1.0.1", "nodes": ["n2"],
		"nodeSubnets": {"n1": "10.50.1.0/24"}}}}`
	nad := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"config": config}}}
	nad.SetNamespace("ns")
	nad.SetName("green")
	nad.SetAnnotations(map[string]string{"k8s.v1.cni.cncf.io/resourceName": "ovn-dhcp-ipam.io/green.layer3"})
	for node, want := range map[string]bool{"n1": true, "n2": false} {
		if _, got := requestOf(nad, "ovn-dhcp", node); got != want {
			t.Errorf("node %s offers the resource: %v, want %v", node, got, want)
		}
	}
}
