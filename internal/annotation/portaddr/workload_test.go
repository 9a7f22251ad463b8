// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portaddr

import "testing"

func TestAreSiblings(t *testing.T) {
	for other, want := range map[string]bool{"ns/lan": false, "ns/lan/1": true, "ns/lan/7": true, "ns/lan/8": false, "ns/wan": false, "other/lan/1": false} {
		if AreSiblings("ns/lan", other) != want || AreSiblings(other, "ns/lan") != want {
			t.Errorf("AreSiblings of ns/lan and %s is not %t", other, want)
		}
	}
}
