// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"log/slog"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// backgroundRetrier finishes in the background what CNI calls could not do, and undoes attachments whose DEL never came.
type backgroundRetrier struct {
	attachments     *state.Store
	postponed       wire.Postponed
	leases          *leases.Manager
	interfaces      InterfaceFinder
	recordRecoverer *recordRecoverer
	reconciler      *reconcile.Reconciler
	// undo undoes an attachment, and remove does a DEL, for a caller that holds the attachment's lock.
	undo   func(context.Context, state.Attachment) error
	remove func(context.Context, wire.Attachment) error
	log    *slog.Logger
}

// onInterfaceGone undoes an attachment whose interface disappeared without a DEL, for example when the node rebooted. If
// the node still shows the interface, finishRemoval undoes the attachment once the interface has disappeared there too.
func (r *backgroundRetrier) onInterfaceGone(ctx context.Context, key string) {
	unlock, err := r.attachments.Lock(ctx, key, nil)
	if err != nil {
		return // a call still works on it
	}
	defer unlock()
	a, ok := r.attachments.Get(key)
	if !ok {
		// The record may have been unreadable. The lease may belong to another pod by now, so it is not released.
		if err := r.leases.Forget(ctx, key); err != nil {
			r.log.Warn("can't delete the record of a lease that has no attachment", "key", key, "err", err)
		}
		return
	}
	if a.State != state.Live {
		return // finishRemoval undoes it anyway
	}
	// A lease keeper reports a missing interface only once, so the record has to remember it.
	a.InterfaceMissing = true
	_, _ = r.attachments.Keep(key, a) // if the disk fails, SyncLater reports that and tries again
	if !r.needsUndo(a) {
		r.log.Warn("can't find a pod's interface, though it may still exist; not detaching the pod until it is gone from the node", "pod", a.Namespace+"/"+a.Pod, "netns", a.Netns, "ifname", a.IfName)
		r.retrySoon(key)
		return
	}
	if err := r.undo(ctx, a); err != nil {
		r.log.Warn("can't detach a pod whose interface is gone; will retry", "key", key, "err", err)
		r.retrySoon(key)
	}
}

// retrySoon schedules another attempt to remove an attachment.
func (r *backgroundRetrier) retrySoon(key string) {
	r.reconciler.Schedule(checkRemoval, key, firstUndoRetry)
}

// run looks for the work that no event announces, until ctx ends: lost records, postponed DELs, and whatever the checks
// survey. The first rounds follow each other faster, since Open vSwitch may be starting too.
func (r *backgroundRetrier) run(ctx context.Context) error {
	for round := 0; ; round++ {
		if err := r.recordRecoverer.recoverRecords(ctx); err != nil && ctx.Err() == nil {
			r.log.Warn("can't restore lost records of attachments; will retry", "err", err)
		}
		postponed, err := r.postponed.All()
		if err != nil {
			r.log.Warn("can't read the postponed DELs", "err", err)
		}
		for _, on := range postponed {
			r.reconciler.Start(checkRemoval, state.Key(on.ContainerID, on.IfName))
		}
		r.reconciler.Survey()
		if err := backoff.Sleep(ctx, backoff.Delay(firstUndoRetry, state.SurveyInterval, round)); err != nil {
			return err
		}
	}
}

// finishRemoval runs an attachment's postponed DEL, or else undoes the attachment if that is still necessary.
func (r *backgroundRetrier) finishRemoval(ctx context.Context, a state.Attachment) error {
	on := wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}
	if r.postponed.Has(on) {
		return r.remove(context.WithoutCancel(ctx), on)
	}
	if _, recorded := r.attachments.Get(a.Key()); !recorded {
		return nil
	}
	if err := r.retryUndo(ctx, a); err != nil {
		return err
	}
	if left, ok := r.attachments.Get(a.Key()); ok && (left.ReleasePending || left.InterfaceMissing) {
		return reconcile.ErrNotYet
	}
	return nil
}

// needsUndo reports whether an attachment has to be undone: its ADD was interrupted, an undo has failed, or its interface
// disappeared without a DEL. The interface must be gone both from the pod and from the node, in any order. If it is
// missing only from the pod, that may just mean that this process can't see the pod's network namespace.
func (r *backgroundRetrier) needsUndo(a state.Attachment) bool {
	if a.State != state.Live || r.isOrphanedVLAN(a) {
		return true
	}
	if !a.InterfaceMissing && !podif.HasLostNetns(a) {
		return false
	}
	there, err := r.interfaces.Exists(a)
	return !there && err == nil
}

// isOrphanedVLAN reports whether a tagged attachment has outlived its NIC. The NIC's record alone may just not be restored yet.
func (r *backgroundRetrier) isOrphanedVLAN(a state.Attachment) bool {
	if !a.IsTagged() {
		return false
	}
	parent, _ := r.attachments.Get(a.ParentKey())
	return !parent.IsLive() && podif.HasLostParent(a)
}

// retryUndo undoes an attachment if that is still necessary.
func (r *backgroundRetrier) retryUndo(ctx context.Context, a state.Attachment) error {
	if !r.needsUndo(a) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), delTimeout)
	defer cancel()
	if a.State == state.Live {
		r.log.Warn("a pod's interface is gone without a DEL; detaching the pod", "pod", a.Namespace+"/"+a.Pod, "netns", a.Netns, "ifname", a.IfName)
	}
	// A keeper that was busy until the DEL timed out was never notified of the DEL, and still renews the lease.
	if a.ReleasePending && !r.leases.HasActiveLease(a.Key()) {
		// The lease keepers retry the RELEASE by themselves. When they are done, the record can be deleted.
		if r.leases.Has(a.Key()) {
			return nil
		}
		return r.attachments.Delete(a.Key())
	}
	return r.undo(ctx, a)
}

// needsLeaseResumed reports whether no keeper renews the lease of an attachment that is to stay.
func (r *backgroundRetrier) needsLeaseResumed(a state.Attachment) bool {
	on := wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}
	return r.leases.HasLeaseWithoutKeeper(a) && !r.postponed.Has(on) && !r.needsUndo(a)
}

// resumeLease hands a lease whose stored record was lost back to the lease keeper, which renews it from then on.
func (r *backgroundRetrier) resumeLease(ctx context.Context, a state.Attachment) error {
	if r.needsLeaseResumed(a) {
		r.log.Warn("a lease has no record; requesting it again", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName)
	}
	return r.takeOverLease(ctx, a)
}

// takeOverLease hands a lease that the keeper doesn't know to the keeper. That is normal after a migration, since the
// source's node has renewed the guest's lease so far.
func (r *backgroundRetrier) takeOverLease(ctx context.Context, a state.Attachment) error {
	if !r.needsLeaseResumed(a) {
		return nil
	}
	defer r.reconciler.Schedule(portsync.CheckEntry, a.Key(), firstUndoRetry) // Resume is not repeated if only its write of the entry fails
	return r.leases.Resume(ctx, a)
}
