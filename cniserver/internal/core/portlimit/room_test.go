// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"fmt"
	"testing"
)

// TestRoomIsWhatTheGateAdmits fills a network. The capacity must not change meanwhile, or each pod would cost a write to its Node.
func TestRoomIsWhatTheGateAdmits(t *testing.T) {
	for name, test := range map[string]struct {
		limit    portLimit
		other    network
		capacity int
	}{
		"alone":       {limitFor(0, "23.03.1"), networkOf("br-2", 0, 100), 310},
		"shared VLAN": {limitFor(0, "23.03.1"), networkOf("br-ex", 0, 100), 305},
		"other VLAN":  {limitFor(40, ""), networkOf("br-ex", 7, 40), 40},
		"batches":     {limitFor(0, "25.03.0"), network{}, unlimited},
		"no limit":    {limitFor(-1, ""), network{}, unlimited},
	} {
		networks := map[string]network{"lan": networkOf("br-ex", 0, 0), "other": test.other}
		for port := range 400 {
			got := test.limit.roomFor(networks, []string{"lan", "unused"}, networkOf("br-ex", 0, 0))
			_, err := test.limit.admitPort(networks, "lan", fmt.Sprint(port))
			if want := (Room{Capacity: test.capacity, IsFull: err != nil}); got != want {
				t.Fatalf("%s: with %d ports the room is %+v, want %+v", name, port, got, want)
			}
			if err != nil {
				break
			}
		}
	}
}
