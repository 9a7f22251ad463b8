// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

func TestAddressesOfEntryAreLimited(t *testing.T) {
	for count, wantPorts := range map[int]int{64: 1, 65: 0} {
		m := source{}
		m.set(t, fixture.NAD)
		m.set(t, fixture.Pod("p1", mac1, strings.Trim(numbered(count, `"10.0.%d.1/8"`), `"`)))
		out := load(m, DefaultPluginType, "").desiredRows(rowgroup.Port("ns/net", "ns", "p1"))
		if len(out.Rows.Ports) != wantPorts || len(out.Problems) == wantPorts {
			t.Errorf("with %d addresses, there are %d ports and the problems %v", count, len(out.Rows.Ports), out.Problems)
		}
	}
}
