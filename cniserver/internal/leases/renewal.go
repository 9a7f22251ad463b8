// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Updater keeps pods, their annotations and Open vSwitch in sync with their leases.
type Updater struct {
	keeper      *dhcp.Keeper
	attachments *state.Store
	pods        *podapi.Writer
	vswitch     *vswitch.Switch
	guard       *podif.Guard
	node        string
}

// NewUpdater returns an Updater, whose methods are callbacks for the keeper.
func NewUpdater(keeper *dhcp.Keeper, attachments *state.Store, pods *podapi.Writer, vswitch *vswitch.Switch, guard *podif.Guard, node string) *Updater {
	return &Updater{keeper: keeper, attachments: attachments, pods: pods, vswitch: vswitch, guard: guard, node: node}
}

// OnChange applies a lease that the server has changed. The new address is added before the old one is removed. If only
// the expiry has changed, see applyRenewal. For a guest that OVN answers, every renewal is written: OVN answers only
// for as long as the lease is known to last.
func (u *Updater) OnChange(ctx context.Context, key string, old, now dhcp.Lease) error {
	a, ok, err := u.attachments.GetLive(key)
	if !ok || err != nil {
		return err
	}
	had := old
	if old.Acquired.IsZero() {
		had = dhcp.Lease{} // OnLost may have removed the address already, and then failed
	}
	u.pods.WarnIgnoredOptions(ctx, a, old, now)
	reason, message := describeLeaseChangeFor(a, had, now)
	if reason == "" && !a.OVNAnswersGuest() {
		return u.applyRenewal(ctx, a, old, now)
	}
	routes, omitted, err := u.applyLease(ctx, a, old, now)
	if err != nil {
		return err
	}
	if had.Addr != now.Addr {
		if err := u.vswitch.SyncAddresses(ctx, u.attachments, a, now.Addr); err != nil {
			return err
		}
	}
	if err := u.pods.UpdateEntry(ctx, a, podapi.LeasedEntry(a, now, routes)); err != nil {
		return err
	}
	if reason != "" {
		u.pods.Event(ctx, a, corev1.EventTypeNormal, reason, message)
		u.pods.WarnOmittedRoutes(ctx, a, omitted)
	}
	// These warnings are about values that the guest doesn't receive. Such values can be new although reason is empty.
	u.pods.WarnLargeMTU(ctx, a, had, now)
	u.pods.WarnOmittedOptions(ctx, a, had, now)
	return nil
}

// applyLease moves a pod's interface from one lease to the next, and returns the results of podif.Reconfigure. For a
// guest it updates the source filter, even if the address is the same: for a moment there may have been no lease.
func (u *Updater) applyLease(ctx context.Context, a state.Attachment, old, now dhcp.Lease) (routes []dhcp.Route, omitted []string, err error) {
	if a.OVNAnswersGuest() {
		return nil, nil, u.updateSourceFilter(ctx, a, old.Addr.Addr(), now.Addr.Addr())
	}
	return podif.Reconfigure(a, old, now, u.attachments.SnapshotSaver(ctx, a.Key()))
}

// updateSourceFilter updates the filter of a guest that OVN answers, and records an address that is no longer leased.
// Writing the record also makes the filters of the guest's other NICs follow.
func (u *Updater) updateSourceFilter(ctx context.Context, a state.Attachment, old, now netip.Addr) error {
	if old != now {
		a.AddEndedLease(old)
	}
	u.guard.UpdateSourceFilter(a) // at once, since the lock may take long
	if old == now {
		return nil
	}
	return u.attachments.WithLock(ctx, a.Key(), state.WorkTimeout, func(_ context.Context, a state.Attachment) error {
		if a.State != state.Live {
			return nil
		}
		a.AddEndedLease(old)
		_, _ = u.attachments.Keep(a.Key(), a) // if the disk fails, SyncLater reports that and tries again
		u.guard.UpdateSourceFilter(a)         // the lock's previous holder may have written it from the older record
		return nil
	})
}

// OnLost handles a lease that has ended. It removes the lease's address and routes from the pod, or keeps the guest
// from using the address. The link stays up, and the keeper keeps looking for another lease. Whatever the pod has done
// to its interface, OVN no longer lets it use the address, which the server may give to others.
func (u *Updater) OnLost(ctx context.Context, key string, lease dhcp.Lease) error {
	a, ok, err := u.attachments.GetLive(key)
	if !ok || err != nil {
		return err
	}
	_, _, err = u.applyLease(ctx, a, lease, dhcp.Lease{})
	err = errors.Join(err, u.vswitch.SyncAddresses(ctx, u.attachments, a, netip.Prefix{}), u.pods.UpdateEntry(ctx, a, podapi.EntryWithoutLease(a, podnet.StateLost)))
	if err != nil {
		return err
	}
	cause := fmt.Sprintf("DHCP server %s did not renew the lease before it expired, or a server rejected it", lease.Server)
	if err := u.keeper.RenewalError(key); err != nil {
		cause = fmt.Sprintf("the lease has expired, because node %s could not send the request to renew it: %v", u.node, err)
	}
	u.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPLeaseLost, fmt.Sprintf("the pod has lost address %s on network %s: %s", lease.Addr, a.Network, cause)+lostLeaseAdvice(a))
	return nil
}

// OnLeaseNotRecorded creates an Event about a lease that is only in memory, and would be lost with the daemon.
func (u *Updater) OnLeaseNotRecorded(ctx context.Context, key string, lease dhcp.Lease, err error) {
	if a, ok := u.attachments.Get(key); ok {
		u.pods.Event(ctx, a, corev1.EventTypeWarning, podevent.DHCPLeaseNotRecorded, fmt.Sprintf(
			"lease of %s on network %s is kept in memory, because node %s can't write its record to disk: %v", lease.Addr, a.Network, u.node, err))
	}
}
