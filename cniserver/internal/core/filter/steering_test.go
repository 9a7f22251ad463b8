// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestDetourStaysInItsSubnet has a NIC with a virtual IP in a second subnet, to which the guest may have another route.
func TestDetourStaysInItsSubnet(t *testing.T) {
	a := state.Attachment{State: state.Live}
	a.MAC = "02:00:00:00:00:01"
	virtual := []netip.Addr{netip.MustParseAddr("192.0.2.20"), netip.MustParseAddr("198.51.100.20")}
	a.Static = &podnet.Static{Virtual: virtual, Grant: &podnet.Grant{}}
	a.Watched = &state.GuestPort{Detour: state.Detour{IfName: "net1", Subnet: netip.MustParsePrefix("192.0.2.0/24")}}
	p := state.Port{Attachment: a, Addrs: a.CurrentAddresses(func(state.Attachment) (dhcp.Lease, bool) { return cnitest.Lease("192.0.2.10"), true })}
	if got, want := fmt.Sprint(detouredAddresses(p).Addrs()), "[192.0.2.10 192.0.2.20]"; got != want {
		t.Errorf("the detour applies to %s, want %s", got, want)
	}
}
