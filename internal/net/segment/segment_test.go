// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package segment

import "testing"

func TestIdentity(t *testing.T) {
	for _, test := range []struct {
		topology, network, key string
		hasOutsideHosts        bool
	}{
		{"localnet", "blue", "vlan/physnet/7", true},
		{"", "red", "vlan/physnet/7", true},
		{"layer2", "blue", "layer2/blue", false},
	} {
		s := Of(test.topology, test.network, "physnet", 7)
		if s.Key() != test.key || s.HasOutsideHosts() != test.hasOutsideHosts || s.IsRouted() == test.hasOutsideHosts {
			t.Errorf("%+v: got %s, with outside hosts: %v, routed: %v", test, s.Key(), s.HasOutsideHosts(), s.IsRouted())
		}
	}
}
