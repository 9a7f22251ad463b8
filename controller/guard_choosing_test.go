// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestChosenAddressIsTracked has a guest whose address can't be learned, because no lease shows the network's subnet.
func TestChosenAddressIsTracked(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(policyIsolatingGuests)
		if !b.guards(mac1) {
			t.Error("the open port is not guarded")
		}
		for _, set := range b.db.All().AddressSets {
			if set.Addresses.Has("0.0.0.0/0") {
				t.Errorf("the address set %s keeps all of the guest's packets out of conntrack", set.Name)
			}
		}
	}, fixture.LearningNAD, fixture.VM("p1", mac1, "", podnet.StateOpen))
}
