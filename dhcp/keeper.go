// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
)

var (
	// ErrPending reports that a lease could not be released yet.
	ErrPending = errors.New("lease can't be released yet")
	// ErrNoOtherWay reports that a RELEASE can only be sent from the client's interface.
	ErrNoOtherWay = errors.New("the network can't be reached without the interface")
	// ErrNotReady is for OnChange or OnLost to return if nothing has failed, but the caller can't
	// apply the lease yet. The callback is called again as after any error, and nothing is logged.
	ErrNotReady = errors.New("not ready for a change of the lease")
)

var (
	errInterrupted = errors.New("interrupted by a newer call for the same key")
	errStopped     = errors.New("the keeper of DHCP leases has stopped")
)

// Keeper maintains leases: it renews them in time, gets new ones for those that are lost, and releases them. It follows
// the client state machine of RFC 2131, 4.4. The caller chooses a key for each lease. An idle lease costs no goroutine,
// thread or file descriptor.
//
// The Keeper writes a record to its file before it relies on it. So a new Keeper on the same directory continues where
// the last one stopped, even after kill -9. It sends nothing before it is due, except that it confirms IPv6 leases: see
// Confirm. A record is synced to disk about a second after it was written. An Acquire doesn't wait for that, because no
// network namespace, and so no pod, outlives a power failure. After a power failure a record only serves to release the
// lease before it expires.
//
// If the disk is full or broken, the Keeper keeps leases only in memory, until it can write them. But an Acquire that
// has to ask a server for a lease then fails before it sends a REQUEST. Since a record may thus lack a renewal, a new Keeper
// asks the servers before it ends a lease that it finds expired.
//
// The Keeper has its own clock, which changes of the wall clock don't affect: see Now. The times of all leases that it
// returns, or passes to callbacks, refer to that clock.
//
// All methods may be called concurrently, even before Run. Calls that change the same key run one at
// a time.
type Keeper struct {
	cfg     KeeperConfig
	dirLock *os.File // the lock on cfg.Dir
	records *store.Store[leaseRecord]
	opener  netnsOpener
	boot    bootTime
	started time.Time
	metrics *keeperMetrics
	// withGuestConn calls KeeperConfig.Speak. Tests replace it.
	withGuestConn func(ctx context.Context, key string, do func(conn) error) error

	mu      sync.Mutex
	entries map[string]*keyState
	queues  [numQueues]jobQueue
	stopped bool
	// running counts what Run waits for before it returns: held key locks, its own goroutines, and those that close links.
	running sync.WaitGroup
	// wake makes Run check the queues again.
	wake chan struct{}
	// pings is received from by Run between its rounds. ended is nil until Run starts, and is closed when its loop ends.
	pings chan struct{}
	ended atomic.Pointer[chan struct{}]
}

// NewKeeper reads the records in cfg.Dir, which it creates if necessary. It
// sets aside and logs a record that it can't read, and goes on with the others.
// The directory is locked until Run ends, so that no second Keeper can use it.
func NewKeeper(cfg KeeperConfig) (*Keeper, error) {
	opener, err := newKernelOpener(cfg.Root)
	if err != nil {
		return nil, err
	}
	if cfg.OpenLink != nil {
		return newKeeper(cfg, callersOpener{opener, cfg.OpenLink})
	}
	return newKeeper(cfg, opener)
}

func newKeeper(cfg KeeperConfig, opener netnsOpener) (*Keeper, error) {
	if cfg.Dir == "" || cfg.Log == nil {
		return nil, errors.New("create keeper of DHCP leases: Dir and Log are required")
	}
	if _, err := InRoot(cfg.Root, "/proc"); err != nil {
		return nil, fmt.Errorf("create keeper of DHCP leases: %w", err)
	}
	lock, err := store.Lock(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("create keeper of DHCP leases: %w", err)
	}
	k := &Keeper{
		cfg: cfg, dirLock: lock, opener: opener,
		entries: map[string]*keyState{},
		wake:    make(chan struct{}, 1),
		pings:   make(chan struct{}),

		withGuestConn: cfg.withProxyConn,
	}
	for i := range k.queues {
		k.queues[i].free = jobsPerQueue
	}
	err = k.loadRecords()
	if err == nil {
		k.metrics, err = newKeeperMetrics(cfg.Metrics, k)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create keeper of DHCP leases: %w", err), lock.Close())
	}
	return k, nil
}

// loadRecords reads the records, and queues each for its next job.
func (k *Keeper) loadRecords() (err error) {
	k.records, err = store.Open[leaseRecord](k.cfg.Dir, k.cfg.Log)
	if err != nil {
		return err
	}
	if err := k.initClock(); err != nil {
		return err
	}
	k.started = k.Now()
	for key, r := range k.records.All() {
		e := k.keyStateFor(key)
		e.retry.jitter = rand.Float64()
		k.resetAfterReboot(e, r)
		e.requestedCheck = linkCheck{what: confirm, at: k.Now()} // the link of an IPv6 client may have changed meanwhile
		k.enqueueNextJob(e)
	}
	return nil
}

// resetAfterReboot resets a lease in this process's own network namespace if the node has rebooted since it was stored.
// The interface is no longer configured, and the node may be on another network. So the lease has to be confirmed first
// (INIT-REBOOT).
func (k *Keeper) resetAfterReboot(e *keyState, r leaseRecord) {
	if r.Client.Netns != "" || r.Client.NetnsID == k.boot.Boot || r.State == releasing || r.State == held {
		return
	}
	r.Client.NetnsID, r.State, r.Notified, r.Attempted = k.boot.Boot, lost, nil, nil
	k.saveRecord(e, r)
}

// Acquire gets a lease for a client and keeps it from then on. If the client has a lease on
// the same interface, Acquire returns that one. If it may still have one, Acquire asks for it
// to be confirmed (INIT-REBOOT). If its lease has expired, Acquire asks for the same address.
//
// After an error, a server may have granted a lease all the same. Release releases it; otherwise it is forgotten when
// it expires. The errors are those of the function Acquire. A Release, Forget or Move of the key ends the Acquire.
func (k *Keeper) Acquire(ctx context.Context, key string, c Client) (Lease, error) {
	return k.lockAndAcquire(ctx, key, c, bound)
}

// Seek makes the Keeper look for a lease until it has one, but does not wait for that. OnChange reports the lease,
// which the Keeper keeps from then on. A client that had a lease before is treated as by Acquire. Seek changes nothing
// for a client that the Keeper already maintains.
func (k *Keeper) Seek(ctx context.Context, key string, c Client) error {
	netnsID, err := k.checkClient(c)
	if err != nil {
		return err
	}
	sought := func() (old leaseRecord, ok bool) {
		old, ok = k.records.Get(key)
		return old, ok && (old.State == bound || old.State == lost) && old.Client.isOnInterface(c.Netns, netnsID, c.IfName)
	}
	if _, ok := sought(); ok {
		return nil // don't interrupt an exchange that is under way
	}
	lock, err := k.lockKey(ctx, key, priorityAcquire)
	if err != nil {
		return err
	}
	defer lock.unlock()
	old, ok := sought()
	if ok {
		return nil
	}
	lock.entry.resetFailures() // the first try must not be delayed
	k.saveRecord(lock.entry, leaseRecord{State: lost, Client: newStoredClient(c, netnsID), Lease: old.unexpiredLease(k.Now())})
	return nil
}

// Discover gets a lease for another DHCP client that continues under the same identity, such as the guest of a VM. So
// the Keeper does not maintain the lease: it is not renewed, OnChange and OnLost don't report it, and Lease doesn't
// return it. A repeated Discover asks a server again. Until the lease expires, Release releases it, and Forget leaves
// it to the other client. Otherwise Discover works like Acquire.
func (k *Keeper) Discover(ctx context.Context, key string, c Client) (Lease, error) {
	return k.lockAndAcquire(ctx, key, c, held)
}

// lockAndAcquire implements Acquire and Discover. It returns the client's current lease, or gets one and stores it in
// the state target.
func (k *Keeper) lockAndAcquire(ctx context.Context, key string, c Client, target recordState) (Lease, error) {
	if c.Config.Fallback != nil && target != held {
		return Lease{}, fmt.Errorf("DHCP client for %s: a lease that is renewed can't have a fallback identity", c.IfName)
	}
	netnsID, err := k.checkClient(c)
	if err != nil {
		return Lease{}, err
	}
	if lease, ok := k.currentLease(key, c, netnsID); ok {
		return lease, nil
	}
	lock, err := k.lockKey(ctx, key, priorityAcquire)
	if err != nil {
		return Lease{}, err
	}
	defer lock.unlock()
	if lease, ok := k.currentLease(key, c, netnsID); ok {
		return lease, nil // the call that held the lock has got a lease
	}
	lease, err := k.acquireLocked(lock, c, netnsID, target)
	if err != nil && context.Cause(lock.ctx) == errInterrupted {
		err = fmt.Errorf("%w: %w", errInterrupted, err)
	}
	return lease, err
}

// checkClient validates a client, and returns the ID of its network namespace.
func (k *Keeper) checkClient(c Client) (netnsID string, err error) {
	if err := c.Config.Check(); err != nil {
		return "", fmt.Errorf("check DHCP client for %s: %w", c.IfName, err)
	}
	if err := c.checkLink(); err != nil {
		return "", err
	}
	return k.opener.netnsID(c.Netns, c.Link)
}

// acquireLocked asks servers for a lease, and stores it in the state target. It writes each offer to disk before it
// requests it.
func (k *Keeper) acquireLocked(lock *keyLock, c Client, netnsID string, target recordState) (Lease, error) {
	old, _ := k.records.Get(lock.key)
	r := leaseRecord{State: held, Client: newStoredClient(c, netnsID), Lease: old.unexpiredLease(k.Now())}
	if old.Client.isOnInterface(c.Netns, netnsID, c.IfName) && (old.State == bound || old.State == lost) {
		// The client has lost its lease. If this Acquire fails, the Keeper goes on looking for one.
		r.State, r.Notified, r.Attempted = lost, old.Notified, old.Attempted
	}
	cfg, opts := k.requestingPreviousAddr(lock.key, c.Config, r.Lease, old.Lease)
	cfg.Selected = func(offer Lease) error {
		if c.Config.Selected != nil {
			if err := c.Config.Selected(offer); err != nil {
				return err
			}
		}
		r.Lease = &offer
		return k.records.Put(lock.key, r)
	}
	opts.onDenied = func() {
		r.Lease = nil
		if r.State == held {
			k.deleteRecord(lock.key)
		} else {
			k.saveRecord(lock.entry, r)
		}
	}
	if r.Lease != nil {
		if err := k.records.Put(lock.key, r); err != nil {
			return Lease{}, err
		}
	}
	run := func(p conn) (Lease, error) {
		if c.Replies != nil {
			p = splitConn{conn: p, replies: c.Replies.raw()}
		}
		return acquireOn(lock.ctx, p, c.IfName, cfg, opts)
	}
	var lease Lease
	var err error
	if c.Link != nil {
		lease, err = run(c.Link.raw())
	} else {
		lease, err = k.withConn(lock, r, netip.Addr{}, run)
	}
	if err != nil {
		return Lease{}, err
	}
	k.logIgnoredOptions(lock.key, r.Notified, lease)
	r.State, r.Lease = target, &lease
	r.Notified = r.boundLease()
	lock.entry.resetFailures()
	k.saveRecord(lock.entry, r)
	return lease, nil
}

// requestingPreviousAddr returns the settings of an exchange that asks for the client's previous address. If there is an
// unexpired lease, the exchange starts in INIT-REBOOT. Otherwise its DISCOVER requests the address of the last lease.
// After a refusal it requests the offered one. Both leases may be nil.
func (k *Keeper) requestingPreviousAddr(key string, cfg Config, unexpired, last *Lease) (Config, keeperOptions) {
	opts := k.optionsForNewAddress(key)
	switch {
	case last != nil && last.IsRefused():
		cfg.RequestedAddr = last.Refusal.Offered
	case unexpired != nil:
		opts.previous = unexpired.Addr
	case last != nil:
		cfg.RequestedAddr = last.Addr.Addr()
	}
	return cfg, opts
}

// currentLease returns the lease that a client uses on an interface, unless it has expired.
func (k *Keeper) currentLease(key string, c Client, netnsID string) (Lease, bool) {
	r, _ := k.records.Get(key)
	lease, ok := r.currentLease(k.Now())
	return lease, ok && r.Client.isOnInterface(c.Netns, netnsID, c.IfName)
}

// Lease returns the lease of a key, if it may be used now.
func (k *Keeper) Lease(key string) (Lease, bool) {
	r, _ := k.records.Get(key)
	if k.outlastsExpiry(r) || k.mayBeOutdated(r) {
		return *r.Lease, true
	}
	return r.currentLease(k.Now())
}

// Holds reports whether the Keeper has a lease record for a key, other than one whose lease waits to be released.
func (k *Keeper) Holds(key string) bool {
	r, ok := k.records.Get(key)
	return ok && r.State != releasing
}

// Data returns the Client.Data that is stored for a key, whatever the state of its lease, or nil if there is none.
func (k *Keeper) Data(key string) json.RawMessage {
	r, _ := k.records.Get(key)
	return r.Client.Data
}

// Keys returns the keys of all records, in no particular order. The leases of those in pending are still to be
// released.
func (k *Keeper) Keys() (kept, pending []string) {
	for key, r := range k.records.All() {
		if r.State == releasing {
			pending = append(pending, key)
		} else {
			kept = append(kept, key)
		}
	}
	return kept, pending
}

// Forget deletes the record of a key without sending a RELEASE. Use it when another client has taken over the lease.
func (k *Keeper) Forget(ctx context.Context, key string) error {
	lock, err := k.lockKey(ctx, key, priorityRelease)
	if err != nil {
		return err
	}
	defer lock.unlock()
	k.deleteRecord(key)
	return nil
}

// Move transfers the lease of a key, if there is one, to another key, such as that of a newer sandbox of the same
// client. It sends nothing. The lease is neither in use nor renewed until an Acquire of the new key has a server
// confirm it. The two keys may be the same.
func (k *Keeper) Move(ctx context.Context, from, to string) error {
	source, err := k.lockKey(ctx, from, priorityRelease)
	if err != nil {
		return err
	}
	defer source.unlock()
	r, ok := k.records.Get(from)
	if !ok {
		return nil
	}
	if r.unexpiredLease(k.Now()) == nil {
		k.deleteRecord(from)
		return nil
	}
	r.State, r.Notified = held, nil
	if from == to {
		return k.records.Put(to, r)
	}
	target, err := k.lockKey(ctx, to, priorityRelease)
	if err != nil {
		return err
	}
	defer target.unlock()
	if err := k.records.Put(to, r); err != nil {
		return err
	}
	k.deleteRecord(from)
	return nil
}

// Release sends a RELEASE for a lease and forgets it. If that can't be done now, the error is ErrPending, and Run goes
// on trying until the lease expires. A key without a lease is not an error. Release first ends an Acquire or a callback
// of the key that is under way.
func (k *Keeper) Release(ctx context.Context, key string) error {
	lock, err := k.lockKey(ctx, key, priorityRelease)
	if err != nil {
		return err
	}
	defer lock.unlock()
	r, ok := k.records.Get(key)
	if !ok {
		return nil
	}
	r = k.updateHardwareAddr(lock, r)
	if r.Lease != nil {
		r.State, r.Notified = releasing, nil
		k.saveRecord(lock.entry, r)
	}
	if err := k.releaseAndForget(lock, r); err != nil {
		return fmt.Errorf("%w: %w", ErrPending, err)
	}
	return nil
}
