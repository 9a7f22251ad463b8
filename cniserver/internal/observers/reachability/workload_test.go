// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestAdoptedAddressFollowsItsRange edits a range under a running guest, whose entry keeps the gateway from the time of adoption.
func TestAdoptedAddressFollowsItsRange(t *testing.T) {
	addr := netip.MustParsePrefix("10.1.192.20/24")
	gateway := netip.MustParseAddr("10.1.192.1")
	ranges := []podnet.AdoptionRange{{First: addr.Addr(), Last: addr.Addr(), Gateway: gateway}}
	for name, adoption := range map[string]*podnet.Adoption{
		"the gateway is added":     {Granted: []podnet.AdoptedAddress{{Addr: addr}}, Ranges: ranges},
		"the gateway is corrected": {Granted: []podnet.AdoptedAddress{{Addr: addr, Gateway: gateway.Next()}}, Ranges: ranges},
		"the range is deleted":     {Granted: []podnet.AdoptedAddress{{Addr: addr, Gateway: gateway}}},
	} {
		var p state.Port
		p.Adoption = adoption
		if got := workloadOf(p).nextHop; got != gateway {
			t.Errorf("%s: the node asks %v, want %v", name, got, gateway)
		}
	}
}
