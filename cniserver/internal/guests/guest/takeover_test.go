// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestGatewayOnThisNodeProvesNoUplink checks a gateway that would answer even if the node had lost its uplink.
func TestGatewayOnThisNodeProvesNoUplink(t *testing.T) {
	ip := netip.MustParseAddr
	withAddress := func(addr string) state.Attachment {
		a := state.Attachment{State: state.Live}
		grant := &podnet.Grant{Subnet: netip.MustParsePrefix("192.0.2.0/24"), Gateway: ip("192.0.2.1")}
		a.Static = &podnet.Static{Addrs: []netip.Addr{ip(addr)}, Grant: grant}
		return a
	}
	for name, c := range map[string]struct {
		neighbor string
		vlan     int
		want     bool
	}{
		"the gateway":            {"192.0.2.1", 0, false},
		"another VLAN's gateway": {"192.0.2.1", 7, true},
		"another workload":       {"192.0.2.11", 0, true},
	} {
		tracker := &Tracker{attachments: cnitest.NewStore(t), leases: &leases.Manager{}}
		neighbor := withAddress(c.neighbor)
		neighbor.VLAN = c.vlan
		if err := tracker.attachments.Put("neighbor", neighbor); err != nil {
			t.Fatal(err)
		}
		if got := tracker.reachesNetwork(t.Context(), withAddress("192.0.2.10"), ip("192.0.2.20")); got != c.want {
			t.Errorf("with %s on the node, reachesNetwork is %v, want %v", name, got, c.want)
		}
	}
}
