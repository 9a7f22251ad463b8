// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

// pauseAfterPanic is the shortest time between a job that has panicked and the next job of its key. It limits the jobs
// that can't fail otherwise, and so have no growing pauses.
const pauseAfterPanic = time.Second

// contain calls do, which works on a key's lease. If ctx has a Catcher, that reports a panic, and contain returns it.
func contain(ctx context.Context, key string, do func()) error {
	return panics.FromContext(ctx).Do("lease", key, do)
}

// containNextJob calls runNextJob, and treats a panic as a failure of the job. So a lease whose renewals panic still
// expires, and one whose callbacks panic is still renewed.
func (k *Keeper) containNextJob(lock *keyLock) (err error) {
	e := lock.entry
	started := k.Now()
	bug := contain(lock.ctx, lock.key, func() { err = k.runNextJob(lock) })
	if bug == nil {
		return err
	}
	e.notBefore = k.Now().Add(pauseAfterPanic)
	if e.queue == &k.queues[notifyQueue] {
		e.recordCallbackFailure(k.Now())
	} else {
		e.recordFailure(started)
	}
	return bug
}

// planNextJob returns a key's next job and its time. It doesn't panic, since it runs in NewKeeper and with k.mu held. It
// plans a renewal instead, whose runNextJob hits the same bug under the Catcher.
func (k *Keeper) planNextJob(e *keyState, r leaseRecord) (what jobKind, at time.Time) {
	if panics.Occurs(func() { what, at = k.nextJob(k.Now(), r, e.retry) }) {
		return renew, e.notBefore
	}
	if at.Before(e.notBefore) {
		return what, e.notBefore
	}
	return what, at
}
