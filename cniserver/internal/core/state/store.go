// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Store holds the records of a node's attachments, and a lock for each: one call at a time works on an attachment.
type Store struct {
	*store.Store[Attachment]
	keylock.Locks
	creating sync.Mutex // held while a record is made
	// hostIfNames are the latest names of the node's ends of veth pairs, the oldest first.
	hostIfNames []string
	// replaced holds the keys of the attachments that Create has replaced. Their records say so too, but a goroutine
	// that works on one may have an older copy.
	replaced sync.Map
	// OnWrite, unless it is nil, is called after each Create, Put and Keep. It must be set before the first of them, and must not
	// block.
	OnWrite func(Attachment)
	// Panics contains the panics of the work on single attachments, and reports them on their pods. For that, the first
	// word of a subject must be the attachment's key.
	Panics *panics.Catcher
}

// Open reads the records in dir, and migrates them.
func Open(dir string, log *slog.Logger) (*Store, error) {
	records, err := store.Open[Attachment](dir, log)
	if err != nil {
		return nil, err
	}
	records.Migrate(Migrate)
	records.GroupBy(func(a Attachment) string { return podGroup(a.Namespace, a.Pod) }, siblingGroup)
	s := &Store{Store: records}
	for key, a := range records.All() {
		if a.Replaced {
			s.replaced.Store(key, true)
		}
	}
	return s, nil
}

// podGroup names the group of records that a pod's attachments are in. It uses the pod's name and not its UID, so that
// the group also has the attachments that replace these, or that these replace.
func podGroup(namespace, name string) string { return namespace + "/" + name }

// OfPod returns the attachments of a pod, without those of other pods that have or had its name. Its cost doesn't
// depend on the number of pods.
func (s *Store) OfPod(pod *corev1.Pod) []Attachment {
	named := s.Group(podGroup(pod.Namespace, pod.Name))
	return slices.DeleteFunc(named, func(a Attachment) bool { return a.UID != podnet.UID(pod) })
}

// Put writes a record like store.Store.Put, but never clears the flag Replaced.
func (s *Store) Put(key string, a Attachment) error {
	defer s.notify(a)
	return s.Store.Put(key, s.withReplacedFlag(a))
}

// Keep updates a record like store.Store.Keep, but never clears the flag Replaced.
func (s *Store) Keep(key string, a Attachment) (began bool, err error) {
	defer s.notify(a)
	return s.Store.Keep(key, s.withReplacedFlag(a))
}

func (s *Store) notify(a Attachment) {
	if s.OnWrite != nil {
		s.OnWrite(a)
	}
}

// withReplacedFlag returns a with the current value of the flag Replaced.
func (s *Store) withReplacedFlag(a Attachment) Attachment {
	_, marked := s.replaced.Load(a.Key())
	a.Replaced = a.Replaced || marked
	return a
}

// IsReplaced reports whether a newer attachment has taken a's place. That remains true when the newer one is undone,
// and after a restart. Otherwise a repair of a would bring back the lease, the annotation's entry and the port that the
// undo has removed.
func (s *Store) IsReplaced(a Attachment) bool {
	// Check the records first, because Create marks a as replaced before the newer record can be deleted.
	if s.IsEntryInherited(a) {
		return true
	}
	return s.withReplacedFlag(a).Replaced
}

// IsEntryInherited reports whether a newer attachment now uses a's entry in the pod's annotation.
func (s *Store) IsEntryInherited(a Attachment) bool { return s.hasSuccessor(a, Attachment.Replaces) }

// IsRemoved reports whether an attachment has been undone, or is being undone. Background work that doesn't hold the
// attachment's lock must check this at the moment when it writes.
func (s *Store) IsRemoved(key string) bool {
	a, ok := s.Get(key)
	return !ok || a.State == Leaving
}

// IsLeaseInherited reports whether a newer attachment has a's lease.
func (s *Store) IsLeaseInherited(a Attachment) bool {
	return s.hasSuccessor(a, Attachment.inheritsLeaseOf)
}

// GetLive returns the attachment that uses a lease, if there is one. While its ADD is under way,
// GetLive returns an error, so that the keeper calls again later.
func (s *Store) GetLive(key string) (a Attachment, ok bool, err error) {
	a, ok = s.Get(key)
	if ok && a.State == Adding {
		return a, false, fmt.Errorf("%w: pod %s/%s is still being attached", dhcp.ErrNotReady, a.Namespace, a.Pod)
	}
	return a, ok && a.State == Live, nil
}

// hasSuccessor reports whether by(a, old) is true for any attachment a that is not being undone. by must require
// the same pod name and NAD key.
func (s *Store) hasSuccessor(old Attachment, by func(a, old Attachment) bool) bool {
	for _, other := range s.Group(siblingGroup(old)) {
		if other.State != Leaving && by(other, old) {
			return true
		}
	}
	return false
}

// ByDevice returns the attachments that have or had a device, by their records.
func (s *Store) ByDevice(pci string) []Attachment {
	var out []Attachment
	for _, a := range s.All() {
		if a.HasVF() && a.Device.PCI == pci {
			out = append(out, a)
		}
	}
	return out
}

// FreeNADKey returns the NAD key of a new attachment. That is the key wanted, which follows from the pod's network
// selection, unless another interface of the pod has it. That happens when an element is removed from a running pod's
// selection: the later elements move up, but their interfaces keep their keys.
func (s *Store) FreeNADKey(containerID, ifname, wanted string) string {
	taken := map[string]bool{}
	for _, a := range s.All() {
		if a.ContainerID == containerID && a.IfName != ifname {
			taken[a.NADKey] = true
		}
	}
	key, name := wanted, podnet.NADName(wanted)
	for n := 0; taken[key]; n++ {
		key = podnet.NADKey(name, n)
	}
	return key
}

// Create writes the record of an ADD. It returns the newest attachment whose lease the new one inherits, or nil if
// there is none. It ends older ADDs of the same attachment, which are of no use any more.
func (s *Store) Create(a *Add) (older *Attachment, err error) {
	s.creating.Lock()
	defer s.creating.Unlock()
	all := s.All()
	for _, other := range all {
		if other.ContainerID == a.ContainerID && other.NADKey == a.NADKey && other.Key() != a.Key() {
			// Remedy: Nothing.
			return nil, cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("CNI_IFNAME %q: the pod is being attached to %s as %q at the same time", a.IfName, a.NADKey, other.IfName))
		}
		if a.sharesTagWith(other) {
			// Remedy: Restart the VM, so that its guest gets the edited VLAN tags.
			return nil, cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("the guest would use the tag %d for both %s and %s", a.GuestTag(), a.NADKey, other.NADKey))
		}
		a.Sequence = max(a.Sequence, other.Sequence+1)
	}
	for key, other := range all {
		if !a.Replaces(other) {
			continue
		}
		if other.State == Adding {
			s.Interrupt(key, ErrSuperseded)
		}
		if a.inheritsLeaseOf(other) && (older == nil || other.Sequence > older.Sequence) {
			older = &other
		}
	}
	if !a.HasVF() {
		a.HostIfName, err = s.newHostIfName(a.ContainerID, all)
		if err != nil {
			return nil, err
		}
	}
	if err := s.Store.Put(a.Key(), a.Attachment); err != nil {
		return nil, err
	}
	s.markReplaced(a.Attachment, all)
	s.notify(a.Attachment)
	return older, nil
}

// markReplaced marks the attachments among all that the new attachment a replaces. It drops the marks of
// attachments that are gone. An earlier attachment with a's key is gone too, since a's record has overwritten its record.
func (s *Store) markReplaced(a Attachment, all map[string]Attachment) {
	for key := range s.replaced.Range {
		if _, exists := all[key.(string)]; !exists {
			s.replaced.Delete(key)
		}
	}
	for key, other := range all {
		if key != a.Key() && a.Replaces(other) {
			s.replaced.Store(key, true)
			_ = s.Change(key, s.withReplacedFlag) // if the disk fails, SyncLater reports that and tries again
		}
	}
	s.replaced.Delete(a.Key())
}

// maxHostIfNames is how many names have to be assigned before one is reused.
const maxHostIfNames = 256

// newHostIfName returns a name for the node's end of a container's veth pair: the start of the container's ID, and an
// index. No interface has the name or had it just now: in the userspace datapath, ovs-vswitchd would treat the new
// interface as the previous one if it lags behind the database.
func (s *Store) newHostIfName(containerID string, all map[string]Attachment) (string, error) {
	taken := map[string]bool{}
	for _, other := range all {
		taken[other.HostIfName] = true
	}
	for _, name := range s.hostIfNames {
		taken[name] = true
	}
	for index := 0; ; index++ {
		suffix := fmt.Sprintf("_%d", index)
		name := containerID[:min(len(containerID), netdev.MaxNameLen-len(suffix))] + suffix
		if taken[name] {
			continue
		}
		link, err := netdev.FindLink(netlink.LinkByName, name)
		if err != nil {
			return "", err
		}
		if link == nil {
			s.hostIfNames = append(s.hostIfNames[max(0, len(s.hostIfNames)-maxHostIfNames+1):], name)
			return name, nil
		}
	}
}

// ErrSuperseded ends work for an attachment that a newer one has replaced.
//
// Remedy: Nothing.
var ErrSuperseded = errors.New("a newer sandbox of the pod has replaced this one")

// ErrBusy reports that a call, such as an ADD that takes long, still holds the lock of an attachment.
var ErrBusy = errors.New("another CNI call for the attachment is still running")

// WithLock locks an attachment, and calls work if the attachment still has a record. timeout applies to the wait for
// the lock, and again to the work. A panic of work becomes an error.
func (s *Store) WithLock(ctx context.Context, key string, timeout time.Duration, work func(context.Context, Attachment) error) error {
	waiting, stop := context.WithTimeoutCause(ctx, timeout, ErrBusy)
	defer stop()
	unlock, err := s.Lock(waiting, key, nil)
	if err != nil {
		return err
	}
	defer unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if a, ok := s.Get(key); ok {
		return s.Panics.Try("check", key, func() error { return work(ctx, a) })
	}
	return nil
}

// Contain calls do, which works on one attachment, and needs no other reaction to a panic than its report. work is as in
// panics.Catcher.Do.
func (s *Store) Contain(work, key string, do func()) { _ = s.Panics.Do(work, key, do) }

// Survey calls look for each attachment, without its lock. A panic ends only that call.
func (s *Store) Survey(look func(Attachment)) {
	for key, a := range s.All() {
		s.Contain("survey", key, func() { look(a) })
	}
}

const (
	// Workers is how many attachments a check works on at the same time. WorkTimeout bounds
	// each, so that a slow one doesn't hold up the others.
	Workers     = 4
	WorkTimeout = 10 * time.Second
	// RetryInterval is the longest time between retries of failed work on an attachment.
	RetryInterval = 10 * time.Second
	// SurveyInterval is how often the node looks for work that no event announces, such as rules that were flushed.
	SurveyInterval = 5 * time.Second
	// UndoTimeout bounds the undo of work that has failed, such as an ADD.
	UndoTimeout = 15 * time.Second
)

// SnapshotSaver returns a function that stores the Snapshot of an attachment. It takes the attachment's lock.
func (s *Store) SnapshotSaver(ctx context.Context, key string) func(*ifconfig.Snapshot) error {
	return func(snapshot *ifconfig.Snapshot) error {
		return s.WithLock(ctx, key, WorkTimeout, func(_ context.Context, a Attachment) error {
			a.Snapshot = snapshot
			_, _ = s.Keep(key, a) // if the disk fails, SyncLater reports that and tries again
			return nil
		})
	}
}
