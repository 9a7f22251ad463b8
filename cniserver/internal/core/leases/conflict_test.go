// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestConflictProbe(t *testing.T) {
	var none neigh.Policy
	for name, test := range map[string]struct {
		learn  string
		change func(*state.Add)
		want   neigh.Policy
	}{
		"pod":              {"", func(a *state.Add) { a.VM = "" }, neigh.QuickCheck},
		"VM":               {"", func(*state.Add) {}, none},
		"virtual function": {"", func(a *state.Add) { a.Device = &state.Device{} }, neigh.GuestCheck},
		"required address": {"", func(a *state.Add) { a.RequiredAddr = netip.MustParseAddr("192.0.2.1") }, neigh.GuestCheck},
		"not followed":     {podnet.LearnOff, func(*state.Add) {}, neigh.GuestCheck},
		"OVN answers":      {podnet.LearnOff, func(a *state.Add) { a.Answered = true }, none},
		"stored lease":     {podnet.LearnOff, func(a *state.Add) { a.Offline = true }, none},
		"migration":        {podnet.LearnOff, func(a *state.Add) { a.Guest.Target = true }, none},
	} {
		a := &state.Add{Conf: &podnet.NetConf{Learn: test.learn}}
		a.VM = "vm"
		test.change(a)
		if got, ok := conflictProbe(a); got != test.want || ok != (test.want != none) {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, ok, test.want)
		}
	}
}
