// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func TestSmallBacklog(t *testing.T) {
	for _, c := range []struct{ ports, size, recommended int }{
		{0, -1, 0},
		{110, 1000, 0},
		{123, 1000, 0},
		{124, 1000, 8192},
		{126, 1000, 8192},
		{127, 1000, 16384},
		{310, 1000, 32768},
		{310, 8192, 0},
		{1, 0, 256},
	} {
		var got evidence.SmallBacklog
		if small := backlogWarning(c.ports, c.size); small != nil {
			got = *small
		}
		if got.Recommended != c.recommended {
			t.Errorf("%d ports and a backlog of %d: got %+v, want to recommend %d", c.ports, c.size, got, c.recommended)
		}
	}
}

func TestFloodedPortsAddUpBySegment(t *testing.T) {
	shared, other := segment{bridge: "br-ex", vlan: 100}, segment{bridge: "br-ex", vlan: 200}
	got := portsPerSegment(map[string]network{
		"a": {segment: shared, ports: map[string]bool{"a1": true, "a2": true}},
		"b": {segment: shared, ports: map[string]bool{"b1": true}},
		"c": {segment: other, ports: map[string]bool{"c1": true}},
	})
	if got[shared] != 3 || got[other] != 1 {
		t.Errorf("got %v, want 3 ports on VLAN 100 and 1 on VLAN 200", got)
	}
}
