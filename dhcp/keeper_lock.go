// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"container/heap"
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// keyState is the Keeper's in-memory state of one lease's key, in addition to the record on disk. While the key is
// locked, only the lock's holder may use this state. Otherwise it is in a queue, if a job is pending for the key.
type keyState struct {
	key    string
	retry  retryState
	holder *keyLock
	// goneNetnsID is the ID of the network namespace whose removal was reported to the caller. Keeper.mu guards it.
	goneNetnsID string
	// unsent is the last renewal, if it could not be sent. Keeper.mu guards it.
	unsent unsentRenewal
	// renewals may be about an earlier lease. Keeper.mu guards it.
	renewals Renewals
	// requestedCheck is the check that Confirm or Refresh has requested since the key was last queued. Its time is
	// that of the request. Keeper.mu guards it.
	requestedCheck linkCheck
	// isRetryRequested says that Retry was called since the key was last queued. Keeper.mu guards it.
	isRetryRequested bool
	// notBefore is the end of the pause after a panic.
	notBefore time.Time
	// at is when the key's next job, such as a renewal, is due. position is the key's index in queue, or -1.
	at       time.Time
	queue    *jobQueue
	position int
}

// resetFailures clears the failures of earlier exchanges, so that they do not delay the next one.
func (e *keyState) resetFailures() {
	p := e.retry
	e.retry = retryState{jitter: rand.Float64(), unwrittenPending: p.unwrittenPending, unwrittenReported: p.unwrittenReported}
}

// recordFailure records that the exchange that began at started has failed.
func (e *keyState) recordFailure(started time.Time) {
	if e.retry.failures == 0 {
		e.retry.firstFailure = started
	}
	e.retry.lastExchange, e.retry.jitter = started, rand.Float64()
	e.retry.failures++
	e.retry.skipsDelay = false
	e.retry.linkCheck = e.retry.linkCheck.afterTimeout(started)
}

// recordCallbackFailure records that a callback has just failed.
func (e *keyState) recordCallbackFailure(now time.Time) {
	e.retry.lastCallback = now
	e.retry.jitter = rand.Float64()
	e.retry.callbackFailures++
}

// lockPriority decides whether a caller that wants a key interrupts the holder of its lock.
type lockPriority int

const (
	priorityJob     lockPriority = iota // the jobs of Run, and Resume
	priorityAcquire                     // calls that get or decline a lease; they interrupt jobs
	priorityRelease                     // Release, Forget and Move; they interrupt both others
)

// keyLock gives one call, or one job of Run, exclusive access to a key until unlock. Its context is canceled when a
// call with a higher priority wants the key.
type keyLock struct {
	key      string
	entry    *keyState
	ctx      context.Context
	priority lockPriority
	keeper   *Keeper
	cancel   context.CancelCauseFunc
	done     chan struct{}
	// waiting is how many calls wait for the lock. Keeper.mu guards it.
	waiting int
	// closing counts the links that are being closed, which may go on after the lock is released.
	closing sync.WaitGroup
}

// lockKey waits until the key is free, and locks it. It interrupts a holder of lower priority, and goes before Run's
// next job for the key.
func (k *Keeper) lockKey(ctx context.Context, key string, priority lockPriority) (*keyLock, error) {
	ctx = k.keyContext(ctx, key)
	for {
		k.mu.Lock()
		if k.stopped {
			k.mu.Unlock()
			return nil, errStopped
		}
		e := k.keyStateFor(key)
		holder := e.holder
		if holder == nil {
			lock := k.lockKeyState(ctx, e, priority)
			k.mu.Unlock()
			return lock, nil
		}
		if holder.priority < priority {
			holder.cancel(errInterrupted)
		}
		holder.waiting++
		k.mu.Unlock()
		select {
		case <-holder.done:
		case <-ctx.Done():
			k.stopWaitingForLock(e, holder)
			return nil, context.Cause(ctx)
		}
	}
}

// keyContext applies KeeperConfig.KeyContext. That may panic, so the caller must not hold k.mu.
func (k *Keeper) keyContext(ctx context.Context, key string) context.Context {
	if k.cfg.KeyContext == nil {
		return ctx
	}
	return k.cfg.KeyContext(ctx, key)
}

// stopWaitingForLock gives up the wait for holder's lock. If the key is unlocked by now and in no queue, it queues the
// key's next job for Run.
func (k *Keeper) stopWaitingForLock(e *keyState, holder *keyLock) {
	k.mu.Lock()
	defer k.mu.Unlock()
	holder.waiting--
	if e.holder == nil && e.position < 0 && k.entries[e.key] == e {
		k.enqueueNextJob(e)
		k.wakeRunLoop()
	}
}

// keyStateFor returns the in-memory state of a lease's key, and creates it if there is none.
func (k *Keeper) keyStateFor(key string) *keyState {
	e, ok := k.entries[key]
	if !ok {
		e = &keyState{key: key, position: -1}
		k.entries[key] = e
	}
	return e
}

// lockKeyState locks a lease's key that is not locked. The caller holds k.mu.
func (k *Keeper) lockKeyState(ctx context.Context, e *keyState, priority lockPriority) *keyLock {
	if e.position >= 0 {
		heap.Remove(e.queue, e.position)
	}
	lock := &keyLock{key: e.key, entry: e, priority: priority, keeper: k, done: make(chan struct{})}
	lock.ctx, lock.cancel = context.WithCancelCause(ctx)
	e.holder = lock
	k.running.Add(1)
	return lock
}

// unlock releases the lock. A waiting call gets the key next. If there is none, the key's next job is queued for Run.
func (lock *keyLock) unlock() {
	k := lock.keeper
	k.mu.Lock()
	lock.entry.holder = nil
	if lock.waiting == 0 {
		k.enqueueNextJob(lock.entry)
	}
	k.mu.Unlock()
	lock.cancel(nil)
	close(lock.done)
	k.running.Done()
	k.wakeRunLoop()
}

// enqueueNextJob queues the next job of an unlocked key, such as a renewal, if there is one. The caller holds k.mu.
func (k *Keeper) enqueueNextJob(e *keyState) {
	r, ok := k.records.Get(e.key)
	if !ok {
		delete(k.entries, e.key)
		return
	}
	e.retry.scheduleLinkCheck(e.requestedCheck, r)
	e.requestedCheck = linkCheck{}
	if e.isRetryRequested && e.retry.failures > 0 {
		e.retry.skipsDelay = true
	}
	e.isRetryRequested = false
	what, at := k.planNextJob(e, r)
	if what != idle {
		e.at, e.queue = at, &k.queues[what.queueID(r.Client.Guest)]
		heap.Push(e.queue, e)
	}
}

// jobQueue is a heap of the keys of leases, ordered by the time of their next job. free is how many more of its jobs
// may start now.
type jobQueue struct {
	entries []*keyState
	free    int
}

func (q *jobQueue) Len() int           { return len(q.entries) }
func (q *jobQueue) Less(i, j int) bool { return q.entries[i].at.Before(q.entries[j].at) }

func (q *jobQueue) Swap(i, j int) {
	q.entries[i], q.entries[j] = q.entries[j], q.entries[i]
	q.entries[i].position, q.entries[j].position = i, j
}

func (q *jobQueue) Push(x any) {
	e := x.(*keyState)
	e.position = len(q.entries)
	q.entries = append(q.entries, e)
}

func (q *jobQueue) Pop() any {
	last := len(q.entries) - 1
	e := q.entries[last]
	q.entries[last], q.entries = nil, q.entries[:last]
	e.position = -1
	return e
}
