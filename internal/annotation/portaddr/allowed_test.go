// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portaddr

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestLeaseIsRejectedWithoutBeingNamed(t *testing.T) {
	e := podnet.Entry{MAC: []byte{0x0a, 0, 0, 0, 0, 1}, Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24"), netip.MustParsePrefix("2001:db8::1/64")}}
	for reason, want := range map[string]string{
		podevent.DHCPClientIDInUse:      "[2001:db8::1]",
		podevent.AddressHeldInOtherZone: "[2001:db8::1]",
		podevent.PortNotBound:           "[192.0.2.1 2001:db8::1]",
	} {
		if got := fmt.Sprint(Allowed(e, true, []entryproblem.Problem{{Reason: reason}}).Addrs()); got != want {
			t.Errorf("with %s, the port may use %s, want %s", reason, got, want)
		}
	}
}
