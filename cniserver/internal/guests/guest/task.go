// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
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
	record                         state.Attachment
	entries                        int
	awaited, enabling, unannounced bool
}

func (p *guestPort) snapshot() snapshot {
	return snapshot{state: p.state, record: p.record, entries: p.entries, awaited: p.awaited, enabling: p.enabling, unannounced: p.announcing != nil}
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
