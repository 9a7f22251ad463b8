// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

const (
	// Timers stop while the node is suspended. Run wakes at least every longestSleep, so that it notices jobs that
	// became due during a suspend.
	longestSleep = time.Minute
	// renewTimeout is how long to wait for the answer to a renewal. It is short because the server has no address to
	// check first, and because a socket stays open meanwhile.
	renewTimeout = 4 * time.Second
	// rediscoverTimeout limits each attempt of a client that has lost its lease to get a new one.
	rediscoverTimeout = 10 * time.Second
	callbackTimeout   = 30 * time.Second
	// jobsPerQueue is how many jobs of each queue Run does at a time.
	jobsPerQueue = 16
)

// Run keeps the leases until ctx ends. It returns ctx's error when everything that was under way
// has ended too. It must be called only once; after that, the Keeper can't be used any more.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.dirLock.Close()
	defer k.saveClock() // try again, in case the disk was full at the start
	// Records are written in the background, until the last job has ended.
	syncing, endSync := context.WithCancel(context.WithoutCancel(ctx))
	var synced sync.WaitGroup
	synced.Go(func() { _ = k.records.SyncLater(syncing) })
	defer synced.Wait()
	defer endSync()
	defer k.shutDown()
	k.running.Go(func() { k.reportInterfacesGoneAtStart(ctx) })
	for {
		select {
		case <-backoff.After(k.startDueJobs(ctx)):
		case <-k.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// shutDown interrupts the holders of all key locks, grants no new locks, and waits until all jobs have ended.
func (k *Keeper) shutDown() {
	k.mu.Lock()
	k.stopped = true
	for _, e := range k.entries {
		if e.holder != nil {
			e.holder.cancel(errStopped)
		}
	}
	k.mu.Unlock()
	k.running.Wait()
}

// wakeRunLoop makes Run check the queues again.
func (k *Keeper) wakeRunLoop() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// startDueJobs starts the jobs that are due, up to the limit of each queue. It returns how long Run may sleep unless it
// is woken.
func (k *Keeper) startDueJobs(ctx context.Context) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, sleep := k.Now(), longestSleep
	for i := range k.queues {
		q := &k.queues[i]
		for q.free > 0 && q.Len() > 0 {
			e := q.entries[0]
			if e.at.After(now) {
				sleep = min(sleep, e.at.Sub(now))
				break
			}
			q.free--
			lock := k.lockKeyState(ctx, e, priorityJob)
			k.running.Go(func() {
				err := k.containNextJob(lock)
				lock.unlock()
				lock.closing.Wait() // the job counts as running until its socket is closed, which limits the open sockets
				k.mu.Lock()
				q.free++
				k.mu.Unlock()
				k.wakeRunLoop()
				if errors.Is(err, errGone) {
					_ = contain(ctx, lock.key, func() { k.reportInterfaceGone(ctx, lock.key) })
				}
			})
		}
	}
	return sleep
}

// queueID names a queue of jobs. Each queue has its own limit, so that no kind of job waits for another. Renewals are
// thus delayed neither by a server that ignores clients without a lease nor by a callback that hangs.
type queueID int

const (
	renewQueue queueID = iota
	discoverQueue
	confirmQueue
	proxyQueue // jobs that may need a callback to reach a server
	notifyQueue
	numQueues
)

func (a jobKind) queueID(guest bool) queueID {
	switch {
	case a == notify:
		return notifyQueue
	case a == releaseLease, guest && a != expire && a != drop:
		return proxyQueue
	case a == rediscover:
		return discoverQueue
	case a == confirm, a == checkOutdated:
		return confirmQueue
	default:
		return renewQueue
	}
}

// runNextJob does the job that is due for a key. It logs an error, unless the job was interrupted, and also returns it.
func (k *Keeper) runNextJob(lock *keyLock) error {
	lock.ctx = k.keyContext(lock.ctx, lock.key)
	r, ok := k.records.Get(lock.key)
	if !ok {
		return nil
	}
	now := k.Now()
	what, at := k.nextJob(now, r, lock.entry.retry)
	if what == idle || at.After(now) {
		return nil
	}
	err := k.runJob(lock, what, k.updateHardwareAddr(lock, r))
	if n := lock.entry.retry.failures; what == rediscover && n&(n-1) != 0 {
		return err // this can go on for days, so only the first, second, fourth, eighth... failure is logged
	}
	if err != nil && lock.ctx.Err() == nil && !errors.Is(err, ErrNotReady) {
		k.cfg.Log.Warn("DHCP lease task failed", "key", lock.key, "ifname", r.Client.IfName, "doing", what.String(), "err", err)
	}
	return err
}

func (a jobKind) String() string {
	return [...]string{
		"idle", "renew", "rebind", "expire", "rediscover", "release", "drop", "report a change", "confirm", "check an expired lease", "renew for a guest",
		"check an expired record",
	}[a]
}

func (k *Keeper) runJob(lock *keyLock, what jobKind, r leaseRecord) error {
	switch what {
	case renew, rebind:
		return k.renew(lock, r, what == rebind)
	case confirm:
		return k.confirmOnLink(lock, r)
	case checkOverdue:
		k.checkOverdue(lock, r)
	case checkGuest:
		return k.checkGuestLease(lock, r)
	case checkOutdated:
		k.checkOutdatedRecord(lock, r)
	case expire:
		k.markExpired(lock, r)
	case rediscover:
		return k.rediscover(lock, r)
	case releaseLease:
		return k.releaseAndForget(lock, r)
	case drop:
		k.deleteRecord(lock.key)
	case notify:
		defer k.reportUnwrittenLease(lock, r)
		if !r.wasLeaseChangeReported() {
			return k.notifyLeaseChange(lock, r)
		}
	}
	return nil
}
