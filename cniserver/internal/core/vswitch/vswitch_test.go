// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"testing"
)

func TestMappedBridge(t *testing.T) {
	for _, test := range []struct {
		mappings, network, bridge string
		ok                        bool
	}{
		{"physnet:br-ex", "physnet", "br-ex", true},
		{"a:br-a, physnet:br-ex", "physnet", "br-ex", true},
		{"physnet2:br-ex", "physnet", "", false},
		{"physnet", "physnet", "", false},
		{"", "physnet", "", false},
		{"", "", "", false},
	} {
		if bridge, ok := mappedBridge(test.mappings, test.network); bridge != test.bridge || ok != test.ok {
			t.Errorf("%q in %q: got %q, %v", test.network, test.mappings, bridge, ok)
		}
	}
}
