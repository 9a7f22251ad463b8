// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"testing"
	"time"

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
