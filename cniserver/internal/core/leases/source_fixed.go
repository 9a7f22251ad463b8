// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// staticAddressSource is the addressSource of state.Static. Earlier steps of the ADD have waited for the controller to grant
// the address, and probed for a conflict.
type staticAddressSource struct{ baseSource }

func (s staticAddressSource) acquire(ctx context.Context, a *state.Add) error {
	a.Lease, _ = a.StaticLease()
	if a.Guest.Migrating {
		a.MigratedState = watcher.Migrated(s.m.Now(), podnet.StateBound, a.Lease)
	}
	return s.m.interfaces.AssignMAC(ctx, a)
}

func (staticAddressSource) current(a state.Attachment) (dhcp.Lease, bool) { return a.StaticLease() }

// noIPv4Source is the addressSource of state.NoIPv4. A later step of the ADD waits for a pod's IPv6 address.
type noIPv4Source struct{ baseSource }

func (s noIPv4Source) acquire(ctx context.Context, a *state.Add) error {
	return s.m.interfaces.AssignMAC(ctx, a)
}

func (noIPv4Source) current(state.Attachment) (dhcp.Lease, bool) { return dhcp.Lease{}, true }
