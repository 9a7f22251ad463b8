// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// longestWaitForTurn is the time after which an ADD goes on without a turn.
const longestWaitForTurn = 5 * time.Second

// timeForQueue returns longestWaitForTurn, or less so that an ADD with a short timeout keeps most of its remaining time.
func timeForQueue(ctx context.Context) time.Duration {
	left, ok := framebudget.TimeLeft(ctx)
	if !ok {
		return longestWaitForTurn
	}
	return min(longestWaitForTurn, left/8)
}

// Pacer makes the ADDs on each segment take turns at an exchange of frames, first come, first served. A turn that
// lasts too long ends by itself, while its exchange goes on. So ADDs that get no answer slow the others down, but don't
// stop them. The zero Pacer makes nobody wait. A Pacer is safe for concurrent use.
type Pacer struct {
	// AtOnce is how many ADDs on a segment have a turn at the same time.
	AtOnce int
	// LongestTurn is the time after which a turn ends by itself.
	LongestTurn time.Duration

	mu       sync.Mutex
	segments map[Segment]*turns // those in use
}

type turns struct {
	*semaphore.Weighted
	members int // ADDs that wait for a turn or have one
}

// Wait returns when it is the caller's turn, after timeForQueue, or when ctx ends. The caller calls done when its exchange is over.
func (p *Pacer) Wait(ctx context.Context, on Segment) (done func()) {
	if p.AtOnce == 0 {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, timeForQueue(ctx))
	defer cancel()
	t := p.join(on)
	if err := t.Acquire(ctx, 1); err != nil {
		p.leave(on, t)
		return func() {}
	}
	end := sync.OnceFunc(func() {
		t.Release(1)
		p.leave(on, t)
	})
	timer := time.AfterFunc(p.LongestTurn, end)
	return func() {
		timer.Stop()
		end()
	}
}

func (p *Pacer) join(on Segment) *turns {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.segments == nil {
		p.segments = map[Segment]*turns{}
	}
	t := p.segments[on]
	if t == nil {
		t = &turns{Weighted: semaphore.NewWeighted(int64(p.AtOnce))}
		p.segments[on] = t
	}
	t.members++
	return t
}

func (p *Pacer) leave(on Segment, t *turns) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.members--
	if t.members == 0 {
		delete(p.segments, on)
	}
}
