// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// guestChosenSource is the addressSource of state.GuestChosen. It sends nothing and waits for nothing.
type guestChosenSource struct{ baseSource }

// acquire leaves the ADD without an address, unless the guest will migrate here and has one in its present pod.
func (s guestChosenSource) acquire(ctx context.Context, a *state.Add) error {
	a.Lease = dhcp.Lease{HardwareAddr: a.HWAddr}
	if a.Guest.Migrating {
		a.MigratedState = podapi.MigratedState(s.m.Now(), a.HWAddr, a.Guest.Entry, s.m.keeper.FromWallClock)
		a.Lease = a.MigratedState.Lease
	}
	return s.m.interfaces.AssignMAC(ctx, a)
}

// current returns the address that the guest was seen to use. The attachment is complete without one.
func (guestChosenSource) current(a state.Attachment) (dhcp.Lease, bool) {
	if a.Watched == nil {
		return dhcp.Lease{}, true
	}
	return a.Watched.State.Lease, true
}
