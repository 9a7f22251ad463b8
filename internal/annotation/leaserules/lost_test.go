// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leaserules

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestHasLostLease(t *testing.T) {
	addr := netip.MustParsePrefix("192.0.2.10/24")
	startedOver := podnet.DHCPStatus{State: podnet.StateOpen}
	startedOver.Renewal.Lapsed = addr.Addr()
	doubted := startedOver
	doubted.Renewal.Doubted = true
	for name, test := range map[string]struct {
		entry podnet.Entry
		want  bool
	}{
		"bound":                             {podnet.Entry{DHCP: podnet.DHCPStatus{State: podnet.StateBound}}, false},
		"lost":                              {podnet.Entry{DHCP: podnet.DHCPStatus{State: podnet.StateLost}}, true},
		"never leased":                      {podnet.Entry{DHCP: podnet.DHCPStatus{State: podnet.StateLost, NeverLeased: true}}, false},
		"waiting for its first lease":       {podnet.Entry{DHCP: podnet.DHCPStatus{State: podnet.StateOpen}}, false},
		"started over after the loss":       {podnet.Entry{DHCP: startedOver}, true},
		"started over, with a doubted loss": {podnet.Entry{DHCP: doubted}, false},
		"started over, with a new address":  {podnet.Entry{Addrs: []netip.Prefix{addr}, DHCP: startedOver}, false},
	} {
		if got := HasLostLease(test.entry); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
