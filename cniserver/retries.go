// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
)

// retries does later what calls could not do, and undoes attachments whose DEL never came.
type retries struct {
	attachments *state.Store
	postponed   wire.Postponed
	leases      *leases.Manager
	interfaces  *podif.Interfaces
	recaller    *recaller
	restorer    *restorer
	// undo undoes an attachment, and remove does a DEL, for a caller that has the attachment's lock.
	undo   func(context.Context, state.Attachment) error
	remove func(context.Context, wire.Attachment) error
	// again has an item when run is to look at all that is left.
	again workqueue.TypedRateLimitingInterface[string]
	log   *slog.Logger
}

// interfaceGone undoes an attachment whose interface went without a DEL, for example when the
// node rebooted. If the node still shows the interface, catchUp does that when it has gone there too.
func (r *retries) interfaceGone(ctx context.Context, key string) {
	unlock, err := r.attachments.Lock(ctx, key, nil)
	if err != nil {
		return // a call still works on it
	}
	defer unlock()
	a, ok := r.attachments.Get(key)
	if !ok {
		// The record may have been unreadable. Nobody knows whose the lease is by now: don't release it.
		if err := r.leases.Forget(ctx, key); err != nil {
			r.log.Warn("can't delete the record of a lease that has no attachment", "key", key, "err", err)
		}
		return
	}
	if a.State != state.Live {
		return // catchUp undoes it anyway
	}
	// A keeper reports this only once.
	a.Missed = true
	_, _ = r.attachments.Keep(key, a) // if the disk fails, SyncLater reports that and tries again
	if !r.isDue(a) {
		r.log.Warn("can't find a pod's interface, though it may still exist; not detaching the pod until it is gone from the node", "pod", a.Namespace+"/"+a.Pod, "netns", a.Netns, "ifname", a.IfName)
		r.soon()
		return
	}
	if err := r.undo(ctx, a); err != nil {
		r.log.Warn("can't detach a pod whose interface is gone; will retry", "key", key, "err", err)
		r.soon()
	}
}

// run does what has failed so far, at growing intervals, until ctx ends. Most
// outages are short, so the intervals start over when something new fails.
func (r *retries) run(ctx context.Context) error {
	defer context.AfterFunc(ctx, r.again.ShutDown)()
	r.again.Add("")
	for {
		item, ended := r.again.Get()
		if ended {
			return ctx.Err()
		}
		r.catchUp(ctx)
		r.again.Done(item)
		r.again.AddRateLimited(item)
	}
}

// soon makes run start over with short intervals.
func (r *retries) soon() {
	r.again.Forget("")
	r.again.AddRateLimited("")
}

// catchUp restores lost records, undoes the attachments that are due,
// does postponed DELs, and takes up the leases that nobody keeps.
func (r *retries) catchUp(ctx context.Context) {
	if err := r.recaller.recall(ctx); err != nil && ctx.Err() == nil {
		r.log.Warn("can't restore lost records of attachments; will retry", "err", err)
	}
	var g errgroup.Group
	g.SetLimit(retriesAtOnce)
	try := func(what string, on wire.Attachment, do func(context.Context, wire.Attachment) error) {
		g.Go(func() error {
			if err := r.unlessBusy(ctx, on, do); err != nil && ctx.Err() == nil {
				r.log.Warn(what, "sandbox", on.ContainerID, "ifname", on.IfName, "err", err)
			}
			return nil
		})
	}
	postponed, err := r.postponed.All()
	if err != nil {
		r.log.Warn("can't read the postponed DELs", "err", err)
	}
	for _, on := range postponed {
		try("can't carry out a postponed DEL; will retry", on, r.delPostponed)
	}
	for _, a := range r.attachments.All() {
		on := wire.Attachment{ContainerID: a.ContainerID, IfName: a.IfName}
		switch {
		case r.postponed.Has(on): // its DEL does all
		case r.isDue(a):
			try("can't remove an attachment; will retry", on, r.withRecord(r.retryUndo))
		case r.leases.IsOrphaned(a):
			try("can't resume a lease; will retry", on, r.withRecord(r.resumeLease))
		}
	}
	_ = g.Wait() // each has logged its error
}

// unlessBusy calls do with the attachment's lock. If somebody else has that, such as an ADD that
// takes long, nothing has failed: the attachment is left to the next round.
func (r *retries) unlessBusy(ctx context.Context, on wire.Attachment, do func(context.Context, wire.Attachment) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	unlock, ok := r.attachments.TryLock(state.Key(on.ContainerID, on.IfName))
	if !ok {
		return nil
	}
	defer unlock()
	return do(ctx, on)
}

// withRecord returns a function that calls do with an attachment's record, if it still has one.
func (r *retries) withRecord(do func(context.Context, state.Attachment) error) func(context.Context, wire.Attachment) error {
	return func(ctx context.Context, on wire.Attachment) error {
		a, ok := r.attachments.Get(state.Key(on.ContainerID, on.IfName))
		if !ok {
			return nil
		}
		return do(ctx, a)
	}
}

// delPostponed does a postponed DEL, unless a later ADD has done it.
func (r *retries) delPostponed(ctx context.Context, on wire.Attachment) error {
	if !r.postponed.Has(on) {
		return nil
	}
	return r.remove(context.WithoutCancel(ctx), on)
}

// isDue reports whether an attachment is to be undone: its ADD was cut off, an undo has failed, or its
// interface went without a DEL. The interface must be gone both from the pod and from the node, in any order.
// The first alone may only mean that this process can't see the pod's network namespace.
func (r *retries) isDue(a state.Attachment) bool {
	if a.State != state.Live {
		return true
	}
	if !a.Missed && !podif.HasLostNetns(a) {
		return false
	}
	there, err := r.interfaces.Exists(a)
	return !there && err == nil
}

// retryUndo undoes an attachment if that is still due.
func (r *retries) retryUndo(ctx context.Context, a state.Attachment) error {
	if !r.isDue(a) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), delTimeout)
	defer cancel()
	if a.State == state.Live {
		r.log.Warn("a pod's interface is gone without a DEL; detaching the pod", "pod", a.Namespace+"/"+a.Pod, "netns", a.Netns, "ifname", a.IfName)
	}
	// A keeper that was busy until the DEL timed out has not heard of the DEL, and still renews the lease.
	if a.ReleasePending && !r.leases.Keeps(a.Key()) {
		// The keepers retry the RELEASE by themselves. When they are done, the record can go.
		if r.leases.Has(a.Key()) {
			return nil
		}
		return r.attachments.Delete(a.Key())
	}
	return r.undo(ctx, a)
}

// resumeLease has the keeper take up a lease that nobody keeps.
func (r *retries) resumeLease(ctx context.Context, a state.Attachment) error {
	if !r.leases.IsOrphaned(a) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	r.log.Warn("a lease has no record; requesting it again", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName)
	defer r.restorer.enqueue(a.Key()) // it has left the entry alone while the lease was unknown
	return r.leases.Resume(ctx, a)
}

// resumeTimeout bounds resumeLease.
const resumeTimeout = 10 * time.Second
