// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

const (
	checkLifetimes reconcile.Name = "sync lifetimes"

	// lastSaveTimeout bounds the time that saving the routes of all pods adds to a stop of the daemon.
	lastSaveTimeout = 5 * time.Second
)

// Lifetimes makes the kernel remove a pod's leased addresses when their leases end, whether or not a daemon runs then. Since the
// kernel also removes the routes, it keeps these saved for the next lease.
type Lifetimes struct {
	// Keeper holds the DHCPv4 leases, and Keeper6 the DHCPv6 leases. Both must call Set.
	Keeper, Keeper6 *dhcp.Keeper
	Attachments     *state.Store
	Interfaces      Interfaces
	Reconciler      *reconcile.Reconciler
}

// Set is dhcp.KeeperConfig.SetLifetime. It doesn't take the attachment's lock, whose holder may be waiting for the API.
func (l *Lifetimes) Set(key string, lease dhcp.Lease, now time.Time) error {
	a, ok := l.Attachments.Get(key)
	if !ok || a.IsVM() {
		return nil
	}
	err := l.Interfaces.SetLifetime(a, lease.Addr, podif.EndOf(lease, now))
	if err != nil {
		l.Reconciler.Schedule(checkLifetimes, key, time.Second)
	}
	return err
}

// Check returns the work that saves a pod's routes and corrects its lifetimes. It is also due when the daemon starts, and so
// gives lifetimes to the addresses that an older daemon has set.
func (l *Lifetimes) Check() reconcile.Check {
	return reconcile.Check{
		Name: checkLifetimes, Run: l.sync,
		DueOnWrite: l.hasLeases,
		Unlocked:   true, // It waits for the keepers, whose callbacks take the attachment's lock.
		Failure:    "can't limit a pod's address to the time of its lease; will retry",
		LogOnce:    true,
	}
}

// hasLeases reports whether an attachment may have addresses from a keeper on its interface.
func (l *Lifetimes) hasLeases(a state.Attachment) bool {
	return a.IsLive() && !a.IsVM() && (l.Keeper.Holds(a.Key()) || l.Keeper6.Holds(a.Key()) || a.NeedsLeaseKeeper())
}

func (l *Lifetimes) sync(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	if !l.hasLeases(a) {
		return reconcile.Done, nil
	}
	key := a.Key()
	err = errors.Join(l.saveRoutes(ctx, key), l.Keeper.RefreshLifetime(ctx, key), l.Keeper6.RefreshLifetime(ctx, key))
	if ctx.Err() != nil || errors.Is(err, state.ErrBusy) { // Other work on the attachment or its lease takes long.
		err = reconcile.ErrNotYet
	}
	lease, _ := l.Keeper.Lease(key)
	return ifconfig.PauseBetweenSaves(l.Keeper.Now(), lease.Acquired, lease.Expires), err
}

// saveRoutes stores a pod's routes in its record, unless its interface has yet to follow a change of the lease.
func (l *Lifetimes) saveRoutes(ctx context.Context, key string) error {
	return l.Attachments.WithLock(ctx, key, state.WorkTimeout, func(_ context.Context, a state.Attachment) error {
		lease, ok := l.Keeper.Lease(key)
		if !ok || !l.hasLeases(a) || l.Keeper.HasUnreportedChange(key) {
			return nil
		}
		return l.Interfaces.SaveRoutes(a, lease, podif.EndOf(lease, l.Keeper.Now()), func(s *ifconfig.Snapshot) error {
			a.Snapshot = s
			_, _ = l.Attachments.Keep(key, a) // If the disk fails, SyncLater reports that and tries again.
			return nil
		})
	})
}

// SaveRoutesAtStop waits until ctx ends, and then saves the routes of all pods once more, for the next daemon.
func (l *Lifetimes) SaveRoutesAtStop(ctx context.Context) error {
	<-ctx.Done()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSaveTimeout)
	defer cancel()
	l.Attachments.Survey(func(a state.Attachment) {
		if last.Err() == nil && l.hasLeases(a) {
			_ = l.saveRoutes(last, a.Key()) // After an error, the routes that were saved earlier count.
		}
	})
	return ctx.Err()
}
