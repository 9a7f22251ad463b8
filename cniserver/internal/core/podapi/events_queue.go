// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

const (
	checkEvents reconcile.Name = "create waiting events"
	// maxWaitingEvents is how many Events of one attachment can wait. Older ones are only in the log.
	maxWaitingEvents = 8
)

// eventQueue holds the Events of running workloads in a large cluster. They have turns of their own, and so delay no entry.
type eventQueue struct {
	turns      *Turns
	reconciler *reconcile.Reconciler

	mu      sync.Mutex
	waiting map[string][]createEvent // by the attachment's key
}

type createEvent func(context.Context) error

// PaceEvents registers the check that creates waiting Events. Without this call, none waits.
func (w *Writer) PaceEvents(r *reconcile.Reconciler) {
	w.queue = &eventQueue{turns: newTurns(w.size), reconciler: r, waiting: map[string][]createEvent{}}
	r.Register(reconcile.Check{
		Name: checkEvents, Run: w.queue.createDue,
		Unlocked: true, WithoutRecord: true,
		Failure: "can't create an event on a pod",
	})
}

func (q *eventQueue) add(key string, create createEvent) {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := append(q.waiting[key], create)
	q.waiting[key] = all[max(len(all)-maxWaitingEvents, 0):]
	q.reconciler.Schedule(checkEvents, key, 0)
}

// createDue creates one of an attachment's Events in each of its turns. It drops those of an attachment that is gone.
func (q *eventQueue) createDue(ctx context.Context, a state.Attachment) (time.Duration, error) {
	for q.hasAny(a.Key()) {
		if !a.IsLive() {
			q.takeOldest(a.Key())
			continue
		}
		if delay := q.turns.DelayFor(ctx, a.Key(), a.Namespace, false); delay > 0 {
			return delay, nil
		}
		create := q.takeOldest(a.Key())
		if err := create(ctx); err != nil {
			return reconcile.Done, err
		}
	}
	return reconcile.Done, nil
}

func (q *eventQueue) hasAny(key string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting[key]) > 0
}

func (q *eventQueue) takeOldest(key string) createEvent {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.waiting[key]
	q.waiting[key] = all[1:]
	if len(all) == 1 {
		delete(q.waiting, key)
	}
	return all[0]
}
