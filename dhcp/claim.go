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

// entry is what a Keeper has in memory for a key, in addition to the record. While it is claimed,
// only the holder may use it. Otherwise it is in a queue, if there is something to do for the key.
type entry struct {
	key      string
	progress progress
	holder   *claim
	// gone is the id of the network namespace that the caller knows to be gone. Keeper.mu guards it.
	gone string
	// wanted is a question that a caller has asked for since the entry was last queued; wanted.at is when the caller
	// asked. Keeper.mu guards it.
	wanted refresh
	// at is when to look at the entry; position is its index in queue, or -1.
	at       time.Time
	queue    *queue
	position int
}

// succeeded clears the failures of earlier exchanges, so that they do not delay the next one.
func (e *entry) succeeded() {
	p := e.progress
	e.progress = progress{spread: rand.Float64(), unwarned: p.unwarned, warned: p.warned}
}

// failed notes that the exchange that began at asked has failed.
func (e *entry) failed(asked time.Time) {
	e.progress.asked, e.progress.spread = asked, rand.Float64()
	e.progress.failures++
	e.progress.refresh = e.progress.refresh.again(asked)
}

// rank says which claims interrupt which.
type rank int

const (
	working   rank = iota // for the jobs of Run, and for Resume
	acquiring             // interrupts working
	ending                // interrupts both
)

// claim is the exclusive right of one call, or of one job of Run, to a key. It lasts until giveUp.
type claim struct {
	key    string
	entry  *entry
	ctx    context.Context
	rank   rank
	keeper *Keeper
	cancel context.CancelCauseFunc
	done   chan struct{}
	// waiting is how many calls wait for the claim to end. Keeper.mu guards it.
	waiting int
	// closing counts the links being closed, which may take longer than the claim lasts.
	closing sync.WaitGroup
}

// claim waits until the key is free. It interrupts a holder of lower rank, and
// goes before the next job of Run for the key.
func (k *Keeper) claim(ctx context.Context, key string, rank rank) (*claim, error) {
	for {
		k.mu.Lock()
		if k.ended {
			k.mu.Unlock()
			return nil, errEnded
		}
		e := k.entry(key)
		holder := e.holder
		if holder == nil {
			c := k.take(ctx, e, rank)
			k.mu.Unlock()
			return c, nil
		}
		if holder.rank < rank {
			holder.cancel(errInterrupted)
		}
		holder.waiting++
		k.mu.Unlock()
		select {
		case <-holder.done:
		case <-ctx.Done():
			k.stopWaiting(e, holder)
			return nil, context.Cause(ctx)
		}
	}
}

// stopWaiting ends the wait for holder. It queues the entry for Run if that is free and in no queue.
func (k *Keeper) stopWaiting(e *entry, holder *claim) {
	k.mu.Lock()
	defer k.mu.Unlock()
	holder.waiting--
	if e.holder == nil && e.position < 0 && k.entries[e.key] == e {
		k.enqueue(e)
		k.lookAgain()
	}
}

// entry returns the entry of a key. It creates the entry if there is none.
func (k *Keeper) entry(key string) *entry {
	e, ok := k.entries[key]
	if !ok {
		e = &entry{key: key, position: -1}
		k.entries[key] = e
	}
	return e
}

// take claims a free entry. The caller holds k.mu.
func (k *Keeper) take(ctx context.Context, e *entry, rank rank) *claim {
	if e.position >= 0 {
		heap.Remove(e.queue, e.position)
	}
	c := &claim{key: e.key, entry: e, rank: rank, keeper: k, done: make(chan struct{})}
	if k.cfg.KeyContext != nil {
		ctx = k.cfg.KeyContext(ctx, e.key)
	}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	e.holder = c
	k.working.Add(1)
	return c
}

// giveUp ends the claim. A call that waits for the key gets it next, or else Run.
func (c *claim) giveUp() {
	k := c.keeper
	k.mu.Lock()
	c.entry.holder = nil
	if c.waiting == 0 {
		k.enqueue(c.entry)
	}
	k.mu.Unlock()
	c.cancel(nil)
	close(c.done)
	k.working.Done()
	k.lookAgain()
}

// enqueue queues a free entry for its next job, if there is one. The caller holds k.mu.
func (k *Keeper) enqueue(e *entry) {
	r, ok := k.records.Get(e.key)
	if !ok {
		delete(k.entries, e.key)
		return
	}
	e.progress.heed(e.wanted, r)
	e.wanted = refresh{}
	what, at := next(k.Now(), r, e.progress)
	if what != idle {
		e.at, e.queue = at, &k.queues[what.lane(r.Client.Guest)]
		heap.Push(e.queue, e)
	}
}

// queue is a heap of entries, ordered by time. free is how many more of them may be worked on now.
type queue struct {
	entries []*entry
	free    int
}

func (q *queue) Len() int           { return len(q.entries) }
func (q *queue) Less(i, j int) bool { return q.entries[i].at.Before(q.entries[j].at) }

func (q *queue) Swap(i, j int) {
	q.entries[i], q.entries[j] = q.entries[j], q.entries[i]
	q.entries[i].position, q.entries[j].position = i, j
}

func (q *queue) Push(x any) {
	e := x.(*entry)
	e.position = len(q.entries)
	q.entries = append(q.entries, e)
}

func (q *queue) Pop() any {
	last := len(q.entries) - 1
	e := q.entries[last]
	q.entries[last], q.entries = nil, q.entries[:last]
	e.position = -1
	return e
}
