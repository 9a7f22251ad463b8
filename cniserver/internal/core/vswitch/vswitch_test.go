// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"errors"
	"strings"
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

func TestMissingBridgeIsTheNodesFault(t *testing.T) {
	check := func(bridge string) error {
		if bridge != "br-ex" {
			return errors.New("it does not exist")
		}
		return nil
	}
	for _, mappings := range []string{"other:br-ex", "physnet:br-gone"} {
		_, err := usableBridge(mappings, "physnet", check)
		if err == nil || !strings.HasPrefix(err.Error(), "this node has no bridge") || !strings.Contains(err.Error(), mappings) {
			t.Errorf("%s: got %v, want an error about the node and its mappings", mappings, err)
		}
	}
	if bridge, err := usableBridge("physnet:br-ex", "physnet", check); bridge != "br-ex" || err != nil {
		t.Errorf("got %q, %v", bridge, err)
	}
}
