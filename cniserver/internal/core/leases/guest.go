// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// guestSource is what differs between the kinds of VM that lease an IPv4 address. They share the handling of a
// migration, and of a start while no DHCP server answers.
type guestSource interface {
	// askServer gets the ADD's Lease from a DHCP server.
	askServer(context.Context, *state.Add) error
	// previousLease returns a lease that the VM had before, and could start with if no server answers. stored is the
	// lease that the controller has stored, or nil.
	previousLease(a *state.Add, stored *podnet.StoredLease) (dhcp.Lease, bool)
	// minTimeLeftOnPreviousLease is how long a previous lease must still be valid for the VM to start with it.
	minTimeLeftOnPreviousLease() time.Duration
	// startWithoutServer applies the ADD's Lease when no DHCP server has answered. The lease may have no address.
	startWithoutServer(context.Context, *state.Add) error
	// describeStartWithoutLease tells the user how a VM that starts without a lease gets its network later.
	describeStartWithoutLease(*state.Add) string
}

// acquireForGuest gets the lease of a VM. It asks no server for a guest that will migrate here with its lease.
func (m *Manager) acquireForGuest(ctx context.Context, a *state.Add, source guestSource) error {
	a.LeaseUnused = a.OVNAnswersGuest() && mayDoWithoutLease(a)
	if !a.Guest.Migrating {
		return m.askServerOrStartWithoutIt(ctx, a, source)
	}
	if a.Guest.NewToNetwork {
		if err := m.findLeaseOfRunningGuest(ctx, a, source); err != nil {
			return err
		}
	}
	if err := inheritLeaseFromMigrationSource(a, m.keeper.Now(), m.keeper.FromWallClock); err != nil {
		return err
	}
	return m.interfaces.AssignMAC(ctx, a)
}

// findLeaseOfRunningGuest asks the servers for the lease of a guest that still runs elsewhere, and makes it the entry that
// the ADD inherits. The requests come from the node's own port. The lease is the guest's, so the node neither renews it
// before the arrival, nor releases it if the ADD fails.
func (m *Manager) findLeaseOfRunningGuest(ctx context.Context, a *state.Add, source guestSource) error {
	err := m.askServerOrStartWithoutIt(ctx, a, source)
	if err := errors.Join(err, m.keeper.Forget(context.WithoutCancel(ctx), a.Key())); err != nil {
		return err
	}
	a.Guest.Entry = m.pods.WithWallClock(podapi.LeasedEntry(a.Attachment, a.Lease, []dhcp.Route{a.Lease.ServerRoute()}))
	a.Guest.Entry.Adoption = a.Adoption
	return nil
}

// inheritLeaseFromMigrationSource takes the guest's address from the pod that the guest still runs in. A guest from another cluster has no
// address here yet, and a migration's target doesn't wait for one. toLeaseClock converts wall-clock time to the
// keeper's clock.
func inheritLeaseFromMigrationSource(a *state.Add, now time.Time, toLeaseClock func(time.Time) time.Time) error {
	a.MigratedState = podapi.MigratedState(now, a.HWAddr, a.Guest.Entry, toLeaseClock)
	a.Lease = a.MigratedState.Lease
	if a.Guest.SourcePod != "" && !a.Guest.Target && !a.Lease.Addr.IsValid() && !state.HasAdoptedIPv4(a.Guest.Entry.Adoption) {
		// Remedy: Find out why the migration's source pod has no lease.
		return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("virtual machine %s is migrating from pod %s, which has no address on network %s yet", a.VM, a.Guest.SourcePod, a.Network))
	}
	a.Discovered = &a.Lease
	return nil
}

// observedGuestLease returns the lease of a guest that this node doesn't renew. That is the one that the ADD has found,
// unless the guest has been seen with another address since, which may be an adopted one.
func (m *Manager) observedGuestLease(a state.Attachment) (dhcp.Lease, bool) {
	if a.Discovered == nil {
		return m.keeper.Lease(a.Key())
	}
	if w := a.Watched; w != nil && (w.State.Lease.Addr.IsValid() || w.State.HasAdopted) && w.State.Lease.Addr != a.Discovered.Addr {
		return w.State.Lease, true
	}
	return *a.Discovered, true
}
