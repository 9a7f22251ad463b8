// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestUnansweredGuest(t *testing.T) {
	static := &podnet.Static{Addrs: []netip.Addr{netip.MustParseAddr("10.50.0.9")}}
	for _, c := range []struct {
		topology, vm string
		static       *podnet.Static
		told         bool
	}{
		{podnet.TopologyLayer2, "vm", static, true},
		{podnet.TopologyLayer2, "vm", nil, false},
		{podnet.TopologyLayer2, "", static, false},
		{"", "vm", static, false},
	} {
		var a state.Attachment
		a.Network, a.Topology, a.VM, a.Static = "blue", c.topology, c.vm, c.static
		if message := staticAddressNotOfferedMessage(a); strings.Contains(message, "10.50.0.9") != c.told {
			t.Errorf("%+v: got %q", c, message)
		}
	}
}
