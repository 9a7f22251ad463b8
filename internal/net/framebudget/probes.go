// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
)

const (
	// The frames of a node's measurements are probeGap apart, plus up to probeJitter: at most 8 in any second. At most every
	// second one is an addition to the retransmissions, and the others take turns that these have left unused.
	probeGap, probeJitter = 125 * time.Millisecond, 25 * time.Millisecond
	// backgroundPause is how long a background measurement gives way after a frame of one that somebody waits for.
	backgroundPause = time.Second
)

// probePacer spaces the measurements on all networks of a node.
type probePacer struct {
	// background lets only one background measurement queue for turn, so that the others don't delay an awaited one.
	background, turn *semaphore.Weighted
	// lastAwaited is when a measurement that is not in the background last had a turn, or nil.
	lastAwaited atomic.Pointer[time.Time]
	// next is the earliest time of the next frame, and nextAdded that of one without a spare turn. turn guards both.
	next, nextAdded time.Time
}

func newProbePacer() *probePacer {
	return &probePacer{background: semaphore.NewWeighted(1), turn: semaphore.NewWeighted(1)}
}

// Background is for measurements that nobody waits for. They give way to others in WaitToProbe.
func Background(ctx context.Context) context.Context {
	a := From(ctx)
	a.background = true
	return context.WithValue(ctx, accountKey{}, a)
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
	if !a.background {
		err := p.takeTurns(ctx, frames)
		now := time.Now()
		p.lastAwaited.Store(&now)
		return err
	}
	if err := p.background.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.background.Release(1)
	if last := p.lastAwaited.Load(); last != nil {
		if err := backoff.Sleep(ctx, backgroundPause-time.Since(*last)); err != nil {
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
