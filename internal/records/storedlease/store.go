// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package storedlease

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

const (
	requestTimeout = 10 * time.Second
	// A failed request is repeated after minRetry. For a write, the wait then doubles each time, up to maxRetry.
	minRetry = time.Second
	maxRetry = 30 * time.Second
	// sweepPeriod is how often each zone looks for expired records.
	sweepPeriod = 24 * time.Hour
)

// API gives access to the Leases of the installation's namespace. All methods but Follow are those of client-go.
type API interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*coordinationv1.Lease, error)
	List(ctx context.Context, opts metav1.ListOptions) (*coordinationv1.LeaseList, error)
	Create(ctx context.Context, lease *coordinationv1.Lease, opts metav1.CreateOptions) (*coordinationv1.Lease, error)
	Update(ctx context.Context, lease *coordinationv1.Lease, opts metav1.UpdateOptions) (*coordinationv1.Lease, error)
	Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error
	// Follow calls changed for each Lease that matches a label selector, then synced once, then changed for each
	// change, until ctx ends. lease is nil after a deletion.
	Follow(ctx context.Context, selector string, changed func(name string, lease *coordinationv1.Lease), synced func()) error
}

// Store reads and writes the records for one zone. It is safe for concurrent use.
type Store struct {
	api   API
	log   *slog.Logger
	queue workqueue.TypedRateLimitingInterface[NIC]

	mu        sync.Mutex
	unwritten map[NIC]Record
}

// NewStore returns a Store, which writes while RunWriter runs.
func NewStore(api API, log *slog.Logger) *Store {
	retries := workqueue.NewTypedItemExponentialFailureRateLimiter[NIC](minRetry, maxRetry)
	return &Store{api: api, log: log, queue: workqueue.NewTypedRateLimitingQueue(retries), unwritten: map[NIC]Record{}}
}

// Read returns the record of a NIC. Its Lease is nil if there is none. It repeats a failed request until ctx ends.
func (s *Store) Read(ctx context.Context, nic NIC) (Record, error) {
	published, err := s.readPublished(ctx, nic)
	if r, ok := s.unwrittenRecord(nic); ok && r.mayReplace(published) {
		return r, nil
	}
	return published, err
}

func (s *Store) readPublished(ctx context.Context, nic NIC) (Record, error) {
	for {
		lease, err := s.api.Get(ctx, nic.leaseName(), metav1.GetOptions{})
		if err == nil {
			return decode(lease)
		}
		if apierrors.IsNotFound(err) {
			return Record{}, nil
		}
		if backoff.Sleep(ctx, minRetry) != nil {
			return Record{}, err
		}
	}
}

// Publish has a record written, or removed if it has no lease. It returns at once.
func (s *Store) Publish(r Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unwritten[r.NIC] = r
	s.queue.Add(r.NIC)
}

func (s *Store) unwrittenRecord(nic NIC) (Record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, ok := s.unwritten[nic]
	return r, ok
}

// Unwritten returns the number of records that have yet to be written or removed.
func (s *Store) Unwritten() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unwritten)
}

// RunWriter writes the records, one at a time, until ctx ends. A record that is refused doesn't hold up the others.
func (s *Store) RunWriter(ctx context.Context) error {
	context.AfterFunc(ctx, s.queue.ShutDown)
	for {
		nic, _ := s.queue.Get()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err := s.flush(ctx, nic)
		s.queue.Done(nic)
		if err == nil {
			s.queue.Forget(nic)
			continue
		}
		s.log.Warn("can't publish a VM's stored lease for other zones; trying again", "nic", nic.String(), "err", err)
		s.queue.AddRateLimited(nic)
	}
}

// flush writes the unwritten record of a NIC, if it has one.
func (s *Store) flush(ctx context.Context, nic NIC) error {
	r, ok := s.unwrittenRecord(nic)
	if !ok {
		return nil
	}
	if err := s.write(ctx, r); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if reflect.DeepEqual(s.unwritten[nic], r) {
		delete(s.unwritten, nic)
	}
	return nil
}

func (s *Store) write(ctx context.Context, r Record) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	existing, err := s.api.Get(ctx, r.leaseName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return s.create(ctx, r)
	}
	if err != nil {
		return err
	}
	return s.replace(ctx, existing, r)
}

// create writes the record of a NIC that has none in the API.
func (s *Store) create(ctx context.Context, r Record) error {
	if r.Lease == nil {
		return nil
	}
	isLatest, err := s.removeRivals(ctx, r)
	if err != nil || !isLatest {
		return err
	}
	_, err = s.api.Create(ctx, r.encode(), metav1.CreateOptions{})
	return err
}

// replace updates or removes the record that a NIC has in the API.
func (s *Store) replace(ctx context.Context, existing *coordinationv1.Lease, r Record) error {
	published, _ := decode(existing) // an invalid record counts as none
	if !r.mayReplace(published) {
		return nil
	}
	if r.Lease == nil || r.addressHash() != existing.Labels[addressLabel] {
		// The NIC has lost the published address. If it has another one, that may have rivals.
		if err := s.deleteUnchanged(ctx, existing); err != nil {
			return err
		}
		return s.create(ctx, r)
	}
	want := r.encode()
	if want.Annotations[Key] == existing.Annotations[Key] {
		return nil
	}
	want.ResourceVersion = existing.ResourceVersion
	_, err := s.api.Update(ctx, want, metav1.UpdateOptions{})
	return err
}

// deleteUnchanged deletes a Lease unless it has changed. It is no error if the Lease is already gone.
func (s *Store) deleteUnchanged(ctx context.Context, lease *coordinationv1.Lease) error {
	unchanged := &metav1.Preconditions{ResourceVersion: &lease.ResourceVersion}
	err := s.api.Delete(ctx, lease.Name, metav1.DeleteOptions{Preconditions: unchanged})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// RunSweeper calls Sweep once a day until ctx ends. Each zone does so at another time.
func (s *Store) RunSweeper(ctx context.Context) error {
	for wait := rand.N(sweepPeriod); backoff.Sleep(ctx, wait) == nil; wait = sweepPeriod {
		if err := s.Sweep(ctx); err != nil {
			s.log.Warn("can't remove the records of expired stored leases", "err", err)
		}
	}
	return ctx.Err()
}

// Sweep removes expired records. A zone removes its own when they expire, so these are from zones that are gone or have
// lost their database.
func (s *Store) Sweep(ctx context.Context) error {
	selector := fmt.Sprintf("%s=%s,%s<%d", Key, kindRecord, expiresLabel, time.Now().Unix())
	expired, err := s.api.List(ctx, metav1.ListOptions{LabelSelector: selector, ResourceVersion: "0"}) // from the server's cache
	if err != nil {
		return err
	}
	for _, lease := range expired.Items {
		err := s.deleteUnchanged(ctx, &lease)
		if err != nil && !apierrors.IsConflict(err) {
			return err
		}
	}
	return nil
}

// Records of different NICs are rivals if they have the same address on the same segment. A zone withdraws its record when
// the address goes to another port, but it may be down at that time. So the zone of the new holder removes it as well.

// addressHash returns what rivals have in common. The record must have a lease.
func (r Record) addressHash() string {
	return hashedName("address", r.segment().Key()+"/"+r.Lease.Addr.Addr().String())
}

// mayPrecede reports whether there is a sign that r got the address before its rival did. Both must have a lease.
func (r Record) mayPrecede(rival Record) bool {
	endsEarlier := !r.Lease.Expires.IsZero() && r.Lease.Expires.Before(rival.Lease.Expires)
	return endsEarlier || r.PodCreated.Before(rival.PodCreated)
}

// removeRivals removes the rivals of a record, and reports whether the record is the latest of them all. If that is in
// doubt, as after a delayed write, none should be published. The real holder publishes again when it renews its lease.
func (s *Store) removeRivals(ctx context.Context, r Record) (isLatest bool, err error) {
	selector := addressLabel + "=" + r.addressHash()
	list, err := s.api.List(ctx, metav1.ListOptions{LabelSelector: selector, ResourceVersion: "0"}) // from the server's cache
	if err != nil {
		return false, err
	}
	isLatest = true
	for _, lease := range list.Items {
		rival, _ := decode(&lease) // an invalid record counts as none
		if rival.Lease == nil || rival.NIC == r.NIC {
			continue
		}
		if r.mayPrecede(rival) {
			isLatest = false
		}
		if err := s.deleteUnchanged(ctx, &lease); err != nil {
			return false, err
		}
	}
	return isLatest, nil
}
