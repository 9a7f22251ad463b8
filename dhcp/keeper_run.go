// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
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
	ended := make(chan struct{})
	defer close(ended)
	k.ended.Store(&ended)
	for {
		select {
		case <-time.After(k.startDueJobs(ctx)):
		case <-k.wake:
		case <-k.pings:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Ping returns an error if the loop of Run, which starts all renewals, doesn't respond before ctx ends. That loop waits for no
// server, callback or disk, so only a restart helps then. Ping returns nil before and after Run.
func (k *Keeper) Ping(ctx context.Context) error {
	ended := k.ended.Load()
	if ended == nil {
		return nil
	}
	for range 2 { // Between the two, the loop has made a whole round.
		select {
		case k.pings <- struct{}{}:
		case <-*ended:
		case <-ctx.Done():
			return fmt.Errorf("the keeper of DHCP leases is stuck: %w", context.Cause(ctx))
		}
	}
	return nil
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
		"idle", "renew", "rebind", "expire", "rediscover", "release", "drop", "report a change", "confirm", "renew for a guest",
		"check an expired record",
	}[a]
}

func (k *Keeper) runJob(lock *keyLock, what jobKind, r leaseRecord) error {
	switch what {
	case renew, rebind:
		return k.renew(lock, r, what == rebind)
	case confirm:
		return k.confirmOnLink(lock, r)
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

// withConn runs one exchange on the client's interface, which it opens and closes. For a guest it uses the link that
// KeeperConfig.Speak provides. If leased is valid, its DHCP client port is bound meanwhile.
func (k *Keeper) withConn(lock *keyLock, r leaseRecord, leased netip.Addr, exchange func(conn) (Lease, error)) (Lease, error) {
	if r.Client.Guest {
		return k.exchangeForGuest(lock, exchange)
	}
	p, err := k.opener.open(r.Client, leased)
	if err != nil {
		return Lease{}, err
	}
	// Close in the background, because that takes the kernel longer than an exchange of messages.
	lock.closing.Add(1)
	defer k.running.Go(func() {
		defer lock.closing.Done()
		if err := p.Close(); err != nil {
			k.cfg.Log.Warn("can't close the socket of a DHCP client", "key", lock.key, "err", err)
		}
	})
	return exchange(p)
}

// exchangeOptions returns the options that all of the Keeper's exchanges have: its clock and its metrics.
func (k *Keeper) exchangeOptions() keeperOptions {
	return keeperOptions{now: k.Now, metrics: k.metrics, retransmission: k.cfg.Retransmission}
}

// optionsForNewAddress is exchangeOptions for an exchange that may give a key another address.
func (k *Keeper) optionsForNewAddress(key string) keeperOptions {
	opts := k.exchangeOptions()
	if k.cfg.IsInUse == nil {
		return opts
	}
	r, _ := k.records.Get(key)
	opts.isInUse = func(ctx context.Context, lease Lease) (bool, error) {
		if r.Notified != nil && r.Notified.Addr.Addr() == lease.Addr.Addr() {
			return false, nil
		}
		return k.cfg.IsInUse(ctx, key, lease)
	}
	return opts
}

// exchangeContext returns the context for an exchange. After a failed exchange, the node's limit on sent frames counts
// the next one as a retransmission. Otherwise all clients of a dead server would retry at once.
func (lock *keyLock) exchangeContext() context.Context {
	if lock.entry.retry.failures == 0 {
		return lock.ctx
	}
	return framebudget.Repeated(lock.ctx)
}

// renew tries once to extend a lease, in RENEWING or REBINDING, and records the result.
func (k *Keeper) renew(lock *keyLock, r leaseRecord, rebinding bool) error {
	started := k.Now()
	start, end, timeout := r.Lease.Renew, r.Lease.Rebind, renewTimeout
	if rebinding {
		start, end = r.Lease.Rebind, r.Lease.Expires
	}
	if !end.IsZero() {
		again := nextRequestTime(retryState{lastExchange: started, jitter: 0.5}, r.Lease.Acquired, start, end)
		timeout = min(timeout, again.Sub(started))
	}
	ctx := framebudget.Urgent(lock.exchangeContext())
	if !r.Lease.Expires.IsZero() { // the wait for the node's frame rate limit must not outlast the lease
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Lease.Expires.Sub(started))
		defer cancel()
	}
	lease, err := k.withConn(lock, r, r.Lease.Addr.Addr(), func(p conn) (lease Lease, err error) {
		if !r.Lease.Server.IsValid() {
			p = &lateAnswerConn{conn: p, exchange: lock.ctx}
		}
		cfg, opts := r.Client.config(), k.optionsForNewAddress(lock.key)
		if r.Client.Guest {
			lease, err = renewByBroadcast(ctx, p, cfg, opts, *r.Lease, rebinding)
		} else {
			lease, err = renewLease(ctx, p, cfg, opts, *r.Lease, rebinding, timeout)
		}
		if err != nil || cfg.IPv6 || lease.Addr.Addr() == r.Lease.Addr.Addr() {
			return lease, err
		}
		err = opts.newExchange(p, cfg).declineIfCallerObjects(ctx, lease)
		if taken, ok := errors.AsType[*conflictError](err); ok { // The server has ended the previous lease all the same.
			return Lease{}, &rejectionError{server: lease.Server, text: "granted another address, but " + taken.Error()}
		}
		return lease, err
	})
	result := resultOfRenewal(err)
	if err == nil || lock.ctx.Err() == nil {
		k.metrics.countRenewal(result)
		k.noteRenewal(lock.entry, r, started, result)
	}
	if ctx.Err() == nil { // an attempt that the lease's expiry has cut short shows nothing
		var unsent unsentRenewal
		if result == renewalUnsent {
			unsent = unsentRenewal{err: err, acquired: r.Lease.Acquired}
		}
		k.setUnsent(lock.entry, unsent)
	}
	switch {
	case err == nil:
		k.noteRenewed(lock.entry, *r.Lease, lease, rebinding)
		k.markBound(lock, r, lease)
	case lock.ctx.Err() != nil:
	case result == renewalRefused:
		if errors.Is(err, ErrRefused) {
			r.LossCause = err.Error()
		}
		k.noteRejection(lock.entry, err)
		k.markRejected(lock, r, started)
	default:
		lock.entry.recordFailure(started)
		lock.entry.retry.renewSoon = result == renewalUnsent && !errors.Is(err, errGone)
	}
	return err
}

// renewalResult says how an attempt to renew a lease has ended. Its values are labels of a metric.
type renewalResult string

const (
	renewalProlonged  renewalResult = "prolonged"
	renewalRefused    renewalResult = "refused"
	renewalUnanswered renewalResult = "unanswered"
	renewalUnsent     renewalResult = "failed" // on this host, before any server could answer
)

func resultOfRenewal(err error) renewalResult {
	_, rejected := errors.AsType[*rejectionError](err)
	switch {
	case err == nil:
		return renewalProlonged
	case rejected:
		return renewalRefused
	case errors.Is(err, rawlink.ErrNoAnswer):
		return renewalUnanswered
	}
	return renewalUnsent
}

// markRejected ends the use of a lease that a server has rejected in the exchange that began at started. It forgets the
// address, because it is useless to request it again.
func (k *Keeper) markRejected(lock *keyLock, r leaseRecord, started time.Time) {
	lock.entry.resetFailures()
	lock.entry.recordFailure(started)
	r.State, r.Lease = lost, nil
	k.saveRecord(lock.entry, r)
}

// markBound records a lease that a server has granted.
func (k *Keeper) markBound(lock *keyLock, r leaseRecord, lease Lease) {
	lock.entry.resetFailures()
	k.logIgnoredOptions(lock.key, r.Notified, lease)
	r.State, r.Lease = bound, &lease
	r.LossCause = ""
	k.extendLifetime(lock, r)
	k.saveRecord(lock.entry, r)
}

// markExpired ends the use of a lease that has expired.
func (k *Keeper) markExpired(lock *keyLock, r leaseRecord) {
	if !k.netnsExists(r) && k.wasInterfaceReportedGone(lock.entry, r) {
		k.deleteRecord(lock.key)
		return
	}
	lock.entry.resetFailures() // the first try for a new lease must not be delayed
	r.State = lost
	k.saveRecord(lock.entry, r)
	k.cfg.Log.Warn("DHCP lease has expired", "key", lock.key, "ifname", r.Client.IfName, "addr", r.Lease.Addr, "server", r.Lease.Server)
}

// netnsExists reports whether the network namespace of a client exists. In doubt it returns true.
func (k *Keeper) netnsExists(r leaseRecord) bool {
	netnsID, err := k.opener.netnsID(r.Client.Netns, nil)
	if err == nil {
		return netnsID == r.Client.NetnsID
	}
	// No network namespace outlives a reboot of the node.
	boot, bootErr := k.opener.netnsID("", nil)
	return !errors.Is(err, errGone) && (bootErr != nil || strings.HasPrefix(r.Client.NetnsID, boot))
}

// rediscover tries to get a new lease for a client that has lost its lease.
func (k *Keeper) rediscover(lock *keyLock, r leaseRecord) error {
	started := k.Now()
	ctx, cancel := context.WithTimeout(lock.exchangeContext(), rediscoverTimeout)
	defer cancel()
	cfg, opts := k.requestingPreviousAddr(lock.key, r.Client.config(), r.unexpiredLease(started), r.Lease)
	opts.stopOnNAK = true
	// A client that needs an address gets one, even if the offer can't be written to disk.
	cfg.Selected = func(offer Lease) error {
		r.Lease = &offer
		k.saveRecord(lock.entry, r)
		return nil
	}
	opts.onDenied = func() {
		r.Lease = nil
		k.saveRecord(lock.entry, r)
	}
	lease, err := k.withConn(lock, r, netip.Addr{}, func(p conn) (Lease, error) { return acquireOn(ctx, p, r.Client.IfName, cfg, opts) })
	switch {
	case err == nil:
		k.markBound(lock, r, lease)
		return nil
	case lock.ctx.Err() != nil:
		return err
	case errors.Is(err, errGone) && k.wasInterfaceReportedGone(lock.entry, r):
		if r.unexpiredLease(k.Now()) == nil {
			k.deleteRecord(lock.key)
			return nil
		}
		r.State, r.Notified = held, nil // the caller has to release it, or it is forgotten when it expires
		k.saveRecord(lock.entry, r)
		return nil
	}
	silence, unanswered := errors.AsType[*SilenceError](err)
	hasDeclined := unanswered && silence.Conflict != ""
	if hasDeclined {
		started = k.Now().Add(declineWait) // this attempt may have ended before the wait after its DECLINE was over
	}
	_, nak := errors.AsType[*rejectionError](err)
	_, other := errors.AsType[*OtherAddressError](err)
	if nak || other || unanswered && silence.SendErr == nil {
		k.setUnsent(lock.entry, unsentRenewal{}) // whatever kept the renewal from being sent has ended
	}
	if rejected := nak || other || hasDeclined; rejected != lock.entry.retry.rejected {
		lock.entry.retry.rejected, lock.entry.retry.failures = rejected, 0
	}
	lock.entry.recordFailure(started)
	return err
}

// logIgnoredOptions logs a lease's unusable options, unless the old lease had the same ones. old may be nil.
func (k *Keeper) logIgnoredOptions(key string, old *Lease, now Lease) {
	if len(now.Ignored) == 0 || old != nil && slices.Equal(old.Ignored, now.Ignored) {
		return
	}
	k.cfg.Log.Warn("DHCP server sends unusable values", "key", key, "server", now.Server, "ignored", now.Ignored)
}

// lateAnswerConn is a conn that still receives the answer to its last frame after another call has interrupted the
// exchange. It is for a lease that Keeper.Resume has taken over without knowing its server. A server may have granted
// that lease already, and only its answer shows where to send a RELEASE. The interrupting call waits for renewTimeout
// at most.
type lateAnswerConn struct {
	conn
	// exchange is the context that the other call cancels with errInterrupted.
	exchange context.Context
	lastSent time.Time
}

func (c *lateAnswerConn) Send(frame []byte) error {
	c.lastSent = time.Now()
	return c.conn.Send(frame)
}

func (c *lateAnswerConn) Receive(ctx context.Context) ([]byte, error) {
	frame, err := c.conn.Receive(ctx)
	if err == nil || !errors.Is(context.Cause(c.exchange), errInterrupted) {
		return frame, err
	}
	late, cancel := context.WithDeadline(context.WithoutCancel(ctx), c.lastSent.Add(renewTimeout))
	defer cancel()
	return c.conn.Receive(late)
}
