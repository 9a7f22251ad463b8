// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"net"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestLastClientOfGuest(t *testing.T) {
	const identity = "3d02ff010c01613c01414d0142ff" // It has an identifier, a host name, and both classes.
	a := &state.Add{HWAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Former: netip.MustParseAddr("192.0.2.1"), FormerIdentity: identity}
	for mode, want := range map[string]bool{"": true, podnet.GuestClientIDMAC: false, podnet.GuestClientIDNone: false} {
		usual, err := clientConfigForGuestDiscovery(a.HWAddr, "vm", nil, mode)
		got, ok := lastClientOfGuest(a, usual)
		if err != nil || ok != want {
			t.Fatalf("guestClientID %q: asks as the guest: %v, error %v", mode, ok, err)
		}
		sent := identityOf(dhcp.Lease{ClientID: got.ClientID, HostName: got.HostName}, got.Options)
		if ok && (sent != identity || got.RequiredAddr != a.Former) {
			t.Errorf("the client is %+v, want the guest's identity, and only its address", got)
		}
	}
}
