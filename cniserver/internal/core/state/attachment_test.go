// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import "testing"

func TestPodMTU(t *testing.T) {
	for _, test := range [][3]int{{1500, 0, 1500}, {1500, 1400, 1400}, {1400, 9000, 1400}} {
		if got := PodMTU(test[0], test[1]); got != test[2] {
			t.Errorf("network %d, lease %d: got %d, want %d", test[0], test[1], got, test[2])
		}
	}
}
