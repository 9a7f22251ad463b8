// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

const (
	// The frames of a node's measurements are probeGap apart, plus up to probeJitter: at most 8 in any second. At most every
	// second one is an addition to the retransmissions, and the others take turns that these have left unused.
	probeGap, probeJitter = 125 * time.Millisecond, 25 * time.Millisecond
	// pauseAfterAwaited is how long other measurements give way after a frame of one that somebody waits for.
	pauseAfterAwaited = time.Second
)

// probePacer spaces the measurements on all networks of a node.
type probePacer struct {
	// Measurements queue for turn. Only one of each lower priority joins the next queue, so that the others don't lengthen it.
	backgroundQueue, monitoringQueue, turn *semaphore.Weighted
	// lastAwaited is when a measurement that somebody waits for last had a turn, or nil.
	lastAwaited atomic.Pointer[time.Time]
	// next is the earliest time of the next frame, and nextAdded that of one without a spare turn. turn guards both.
	next, nextAdded time.Time
}

func newProbePacer() *probePacer {
	return &probePacer{backgroundQueue: semaphore.NewWeighted(1), monitoringQueue: semaphore.NewWeighted(1), turn: semaphore.NewWeighted(1)}
}

// Paced makes an operation a measurement. Each of its frames waits as in WaitToProbe, and no retransmission is skipped.
func Paced(ctx context.Context) context.Context {
	a := From(ctx)
	a.paced = true
	return context.WithValue(ctx, accountKey{}, a)
}

// IsPaced reports whether the Account is from Paced.
func (a Account) IsPaced() bool { return a.paced }

// WaitToProbe waits until a measurement may cause a few frames. It takes no turn for which a retransmission waits.
func WaitToProbe(ctx context.Context, frames int) error {
	a := From(ctx)
	if !a.charged {
		return ctx.Err()
	}
	p := a.budget.probes
	if a.priority <= awaited {
		err := p.takeTurns(ctx, frames)
		now := time.Now()
		p.lastAwaited.Store(&now)
		return err
	}
	if a.priority == background {
		if err := p.backgroundQueue.Acquire(ctx, 1); err != nil {
			return err
		}
		defer p.backgroundQueue.Release(1)
	}
	if err := p.monitoringQueue.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.monitoringQueue.Release(1)
	if last := p.lastAwaited.Load(); last != nil {
		if err := backoff.Sleep(ctx, pauseAfterAwaited-time.Since(*last)); err != nil {
			return err
		}
	}
	return p.takeTurns(ctx, frames)
}

func (p *probePacer) takeTurns(ctx context.Context, frames int) error {
	if err := p.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.turn.Release(1)
	for range frames {
		if err := p.takeTurn(ctx); err != nil {
			return err
		}
		p.next = time.Now().Add(probeGap + rand.N(probeJitter))
	}
	return nil
}

func (p *probePacer) takeTurn(ctx context.Context) error {
	if err := backoff.Sleep(ctx, time.Until(p.next)); err != nil {
		return err
	}
	if time.Now().Before(p.nextAdded) && From(ctx).TakeSpareTurn() {
		return nil
	}
	if err := backoff.Sleep(ctx, time.Until(p.nextAdded)); err != nil {
		return err
	}
	err := From(ctx).wait(ctx)
	p.nextAdded = time.Now().Add(2 * probeGap)
	return err
}
