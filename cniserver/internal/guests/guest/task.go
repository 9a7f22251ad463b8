// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

const (
	// recordInterval is the minimum time between two writes of a port's state to disk, unless something urgent is to be done.
	recordInterval = time.Second
	// A task that fails is tried again after firstRetry, and then at growing intervals. These are at most longestRetry,
	// or at most longestReleaseRetry if only a RELEASE remains.
	firstRetry, longestRetry, longestReleaseRetry = time.Second, time.Minute, 10 * time.Minute
)

// portTask is what has to be written for a port, whichever source of addresses has caused it.
type portTask struct {
	// snapshot is set when the task begins. changed says that it has to be written to the attachment's record.
	snapshot
	changed bool
	// arrived says that the guest has migrated to the port, and that the annotation has to say so before anything else.
	arrived bool
	// sync says that the attachment has to be synced. publish implies that, and says that state.Published is new.
	sync, publish bool
	events        []stations.Event
	// unused is the lease that the ADD acquired and that now has to be released, or nil if there is none.
	unused *dhcp.Lease
	// giveUpLease says that the guest doesn't need the lease that the node keeps for it.
	giveUpLease bool
	// dhcpMessage is the last DECLINE, or else the last frame, that handleGuestDHCP has to act on.
	// It is nil if there is none.
	dhcpMessage watcher.Sighting
}

// snapshot is a copy of a guestPort's fields for a job.
type snapshot struct {
	state                          watcher.State
	former                         state.FormerLease
	byClientID                     netip.Addr
	record                         state.Attachment
	entries                        int
	awaited, enabling, unannounced bool
}

func (p *guestPort) snapshot() snapshot {
	return snapshot{
		state: p.state, former: state.FormerLease{Lease: p.former.Lease, Renewal: p.former.Renewal}, record: p.record, entries: p.entries,
		awaited: p.awaited, enabling: p.enabling, unannounced: p.announcing != nil, byClientID: p.byClientID,
	}
}

// changesAddresses reports whether the task tells others which addresses the port has.
func (t portTask) changesAddresses() bool {
	return t.arrived || t.publish || t.sync || t.giveUpLease
}

// isUrgent reports whether the task has to run at once. Other tasks run at most once per recordInterval, however often
// the guest causes them.
func (t portTask) isUrgent() bool {
	return t.changesAddresses() || t.unused != nil || len(t.events) > 0
}

// mergeWith merges the unfinished part of a task with a later task.
func (t portTask) mergeWith(later portTask) portTask {
	if later.dhcpMessage == nil {
		later.dhcpMessage = t.dhcpMessage
	}
	return portTask{
		changed:     t.changed || later.changed,
		arrived:     t.arrived || later.arrived,
		sync:        t.sync || later.sync,
		publish:     t.publish || later.publish,
		events:      slices.Concat(t.events, later.events),
		unused:      cmp.Or(later.unused, t.unused),
		giveUpLease: t.giveUpLease || later.giveUpLease,
		dhcpMessage: later.dhcpMessage,
	}
}

// tasks is the part of a guestPort that makes it run one task at a time.
type tasks struct {
	todo portTask
	// cancelTask cancels the task that is under way, and is nil if there is none.
	cancelTask context.CancelFunc
	// recorded is when the state was last written. retry is when to try again after a failure, and failures counts
	// consecutive failures.
	recorded, retry time.Time
	failures        int
}

// plan adds work to the next task. Urgent work ends the pause after a failure.
func (s *tasks) plan(t portTask) {
	if t.isUrgent() {
		s.retry, s.failures = time.Time{}, 0
	}
	s.todo = s.todo.mergeWith(t)
}

// planEvent adds an Event about the NIC's own MAC address to the next task.
func (s *tasks) planEvent(e watcher.Event) { s.plan(portTask{events: []stations.Event{{Event: e}}}) }

// nextTaskTime returns when the next task is to begin, or the zero Time if there is none, or one is under way.
func (s *tasks) nextTaskTime(now time.Time) time.Time {
	switch {
	case s.cancelTask != nil:
	case s.todo.isUrgent():
		return duetime.Latest(now, s.retry)
	case s.todo.changed, s.todo.dhcpMessage != nil:
		return duetime.Latest(s.recorded.Add(recordInterval), s.retry)
	}
	return time.Time{}
}

// advanceTask starts a port's task if that is due.
func (g *guestPorts) advanceTask(p *guestPort, now time.Time) time.Time {
	if at := p.nextTaskTime(now); !duetime.IsDue(now, at) {
		return at
	}
	t := p.todo
	t.snapshot = p.snapshot()
	p.todo = portTask{}
	p.cancelTask = g.start(p, func(ctx context.Context, a state.Attachment) {
		left, err := g.runner.runTask(ctx, a, t)
		if errors.Is(ctx.Err(), context.Canceled) {
			err = nil // the port is gone, or the task has made way for the guest's arrival
		}
		if err != nil && !errors.Is(err, state.ErrBusy) {
			g.log.Warn("can't update a guest's port; will retry", "key", p.key, "err", err)
		}
		g.finish(p, func(now time.Time) { p.finishTask(now, left, err) })
	})
	return time.Time{}
}

// finishTask records the outcome of a task, and schedules a retry of its unfinished part.
func (s *tasks) finishTask(now time.Time, left portTask, err error) {
	s.cancelTask = nil
	s.todo = left.mergeWith(s.todo)
	s.recorded = now
	if err == nil {
		s.retry, s.failures = time.Time{}, 0
		return
	}
	longest := longestRetry
	if left.unused != nil && !left.changesAddresses() {
		longest = longestReleaseRetry
	}
	s.retry = now.Add(backoff.Delay(firstRetry, longest, s.failures))
	s.failures++
}

// publishTimeout bounds a task's write of the annotation, so that time remains for its Events.
const publishTimeout = 20 * time.Second

// runTask runs a task for a guest's port, unless the attachment is being torn down. It returns the unfinished part.
func (g *Tracker) runTask(ctx context.Context, a state.Attachment, t portTask) (left portTask, err error) {
	key := a.Key()
	if t.arrived { // a port that is not on standby is disabled until the annotation records the arrival
		err := g.takeOverGuest(ctx, a)
		t.arrived = err != nil
		return t, err
	}
	if t.dhcpMessage != nil {
		if err := g.handleGuestDHCP(ctx, key, t.dhcpMessage); err != nil {
			g.log.Warn("can't act on a guest's DHCP message to OVN", "key", key, "err", err)
		}
		t.dhcpMessage = nil
	}
	if !t.changed && !t.isUrgent() {
		return portTask{}, nil
	}
	a, ok, err := g.save(ctx, key, t)
	if err != nil {
		return t, err
	}
	if !ok {
		return portTask{}, nil
	}
	if err := g.report(ctx, a, t); err != nil {
		t.events = nil
		return t, err
	}
	// The record has yet to say that it is published.
	left = portTask{changed: t.publish || t.sync, unused: t.unused, giveUpLease: t.giveUpLease}
	if t.unused != nil {
		if err := g.releaseUnusedLease(ctx, key, *t.unused); err != nil {
			return left, err
		}
		left.unused = nil
	}
	if t.giveUpLease {
		err = g.attachments.WithLock(ctx, key, state.WorkTimeout, g.giveUpKeptLease)
		left.giveUpLease = err != nil
	}
	return left, err
}

// save writes a task's snapshot into the attachment's record, and returns the attachment. ok is false if there is nothing
// to do for it any more.
func (g *Tracker) save(ctx context.Context, key string, t portTask) (a state.Attachment, ok bool, err error) {
	// While an ADD is under way, only the ADD writes the record.
	unlock, err := g.attachments.Lock(ctx, key, nil)
	if err != nil {
		return a, false, fmt.Errorf("%w: %w", state.ErrBusy, err)
	}
	defer unlock()
	if err := ctx.Err(); err != nil {
		return a, false, err // the record may be that of a new ADD by now
	}
	old, ok := g.attachments.Get(key)
	if !ok || old.State != state.Live {
		return old, false, nil
	}
	if old.Watched == nil {
		return old, true, nil
	}
	g.pods.WarnLargeMTU(ctx, old, old.Watched.State.Lease, t.state.Lease)
	g.pods.WarnIgnoredOptions(ctx, old, old.Watched.State.Lease, t.state.Lease)
	a = g.withSnapshot(old, t.snapshot)
	a.Watched.Unpublished = t.publish
	a.Watched.Unused = t.unused
	a.AdoptionUnsynced = t.sync && a.Adoption != nil
	if old.AwaitsMigration() && a.NeedsLeaseKeeper() {
		if err := g.attachments.Put(key, a); err != nil {
			return a, false, fmt.Errorf("take over the lease of a guest that has migrated here: %w", err)
		}
		g.resumeLease(key)
	} else {
		g.keepRecord(a)
	}
	return a, true, nil
}

// withSnapshot returns an attachment's record with all that its port knows about the NIC's addresses.
func (g *Tracker) withSnapshot(a state.Attachment, s snapshot) state.Attachment {
	if a.AwaitsMigration() && !s.awaited && a.IPv6 != nil { // the migrated guest has kept its IPv6 addresses
		a.IPv6 = g.ipv6.CurrentAddresses(a, g.keeper.Now())
	}
	if a.Watched != nil {
		w := *a.Watched
		w.State = s.state
		w.Former = s.former
		w.ByClientID = s.byClientID
		w.Awaited = s.awaited || s.enabling // the rest of the node must not use a port that drops all frames
		w.Unannounced = s.unannounced
		a.Watched = &w
	}
	a.Adoption = s.record.Adoption
	a.Claims = s.record.Claims
	a.LeaseUnused = s.record.LeaseUnused
	a.Stations = s.record.Stations
	return a
}

// keepRecord updates a record, at least in memory. The daemon still follows the guest if the disk is full.
func (g *Tracker) keepRecord(a state.Attachment) {
	g.forgetDepartedStations(a)
	if _, err := g.attachments.Keep(a.Key(), a); err != nil {
		g.log.Warn("can't write the record of a guest's port; keeping it in memory", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
}

// report syncs a task's attachment, and then creates its Events, for which the guest must not wait. They are created even if
// the sync fails, because a retry doesn't repeat them.
func (g *Tracker) report(ctx context.Context, a state.Attachment, t portTask) (err error) {
	if t.publish || t.sync {
		err = g.publish(ctx, a, t)
	}
	for _, event := range t.events {
		g.recordEvent(ctx, a, event.MAC, event.Event)
	}
	return err
}

// publish syncs an attachment, and tells its port what the controller has written into the entry meanwhile.
func (g *Tracker) publish(ctx context.Context, a state.Attachment, t portTask) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	entry, err := g.sync(ctx, a.Key(), portsync.News(t.publish))
	if err != nil || entry.MAC == nil {
		return err
	}
	g.ports.update(a.Key(), func(p *guestPort, now time.Time) {
		if learned := portsync.NewlyLearned(a, entry); learned != nil && t.publish {
			p.onAddressLearned(now, *learned)
		}
		// A write that changes nothing causes no update of the pod. An update that has come meanwhile may be newer than entry.
		if p.stations != nil && p.entries == t.entries {
			p.stations.OnEntry(now, entry)
		}
	})
	return nil
}

// recordEvent creates an Event. mac is "" unless the Event is about a further MAC address behind the NIC.
func (g *Tracker) recordEvent(ctx context.Context, a state.Attachment, mac string, e watcher.Event) {
	if a.IsAudited() && finding.RowOf(e.Reason).Has(finding.Enforcement) {
		return
	}
	kind := corev1.EventTypeNormal
	if e.Warning {
		kind = corev1.EventTypeWarning
	}
	g.pods.EventAboutMAC(ctx, a, mac, kind, e.Reason, fmt.Sprintf("network %s: %s", a.Network, e.Message))
}

// releaseUnusedLease releases the lease that an ADD got for a guest which has another one now. The RELEASE is sent from the
// bridge: port security restricts the guest's port to the other address, and the watcher would mistake frames sent
// there for the guest's.
func (g *Tracker) releaseUnusedLease(ctx context.Context, key string, unused dhcp.Lease) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unlock, err := g.attachments.Lock(ctx, key, func(error) { cancel() })
	if err != nil {
		return err
	}
	defer unlock()
	a, ok := g.attachments.Get(key)
	if !ok || a.State != state.Live || a.Watched == nil {
		return nil // the teardown of the attachment releases the lease
	}
	done := *a.Watched
	done.Unused = nil
	a.Watched = &state.GuestPort{State: done.State, Unused: &unused} // the record may lack Unused
	by, err := g.releaser.SuccessorsOf(ctx, a, unused)
	if err != nil {
		return err
	}
	if dhcp.Releasable(g.keeper.Now(), unused, by) {
		if err := g.releaser.ReleaseFromBridge(ctx, key, a, unused); err != nil {
			return fmt.Errorf("release %s, which the guest doesn't use: %w", unused.Addr.Addr(), err)
		}
	}
	a.Watched = &done
	// The keeper still has a record of the lease, from the ADD.
	return errors.Join(g.attachments.Put(key, a), g.keeper.Forget(ctx, key))
}
