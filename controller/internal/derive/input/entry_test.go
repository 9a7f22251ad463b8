// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestUseOfLeaseDoesNotDependOnOpenPort(t *testing.T) {
	leased := []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}
	for name, test := range map[string]struct {
		state    string
		addrs    []netip.Prefix
		renewal  podnet.GuestRenewal
		isUnused bool
	}{
		"not yet taken":           {podnet.StateOpen, leased, podnet.GuestRenewal{}, true},
		"used, after a DISCOVER":  {podnet.StateOpen, leased, podnet.GuestRenewal{Used: true}, false},
		"left, with an open port": {podnet.StateOpen, leased, podnet.GuestRenewal{Used: true, Ending: "guest"}, true},
		"used":                    {podnet.StateBound, leased, podnet.GuestRenewal{}, false},
		"refused":                 {podnet.StateBound, leased, podnet.GuestRenewal{Ending: "refusal"}, false},
		"left, with a bound port": {podnet.StateBound, leased, podnet.GuestRenewal{Ending: "guest"}, true},
		"only an adopted address": {podnet.StateBound, nil, podnet.GuestRenewal{}, false},
	} {
		e := Entry{IsVM: true, Addrs: test.addrs, DHCPStatus: podnet.DHCPStatus{State: test.state, Renewal: test.renewal}}
		if got := e.HasUnusedGuestLease(); got != test.isUnused {
			t.Errorf("%s: got unused %t, want %t", name, got, test.isUnused)
		}
	}
}
