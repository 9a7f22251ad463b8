// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// longestExtension keeps a pod's ADDs with the default timeout within the four minutes that the kubelet waits for a sandbox.
const longestExtension = 3 * time.Minute

// Held returns for how long the node's cap has held frames back so far.
func Held(ctx context.Context) time.Duration {
	b := From(ctx).budget
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.held
}

// WithTimeout is like context.WithTimeout, but the time for which the cap holds frames back doesn't count. The frames of other
// operations matter too, because this one may be queued behind them. The result's Deadline is the latest possible end, since
// package context relies on a deadline that never moves. See [TimeLeft] for the present one.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return withExtension(ctx, timeout, longestExtension)
}

// Starting is WithTimeout for one ADD of a pod whose first ADD began at the given time. The ADDs of a pod share one extension.
// Their frames go before those of the namespace's later pods. If all pods advanced at the same pace, many pods with several
// networks would all run out of time together, again and again.
func Starting(ctx context.Context, began time.Time, timeout time.Duration) (context.Context, context.CancelFunc) {
	a := From(ctx)
	a.began = began
	return withExtension(context.WithValue(ctx, accountKey{}, a), timeout, max(0, longestExtension-time.Since(began)))
}

func withExtension(ctx context.Context, timeout, extension time.Duration) (context.Context, context.CancelFunc) {
	if b := From(ctx).budget; b == nil || b.limit == 0 {
		return context.WithTimeout(ctx, timeout)
	}
	ended, end := context.WithCancelCause(ctx)
	c := &timeoutContext{Context: ctx, ended: ended, firstDeadline: time.Now().Add(timeout), extension: extension, heldBefore: Held(ctx)}
	go func() {
		for ended.Err() == nil {
			left := c.timeLeft()
			if left <= 0 {
				end(context.DeadlineExceeded)
			}
			_ = backoff.Sleep(ended, left) // The loop checks the context.
		}
	}()
	return c, func() { end(nil) }
}

// TimeLeft returns the time until a context ends, if the cap holds no further frame back. ok is false if it has no deadline.
func TimeLeft(ctx context.Context) (left time.Duration, ok bool) {
	deadline, ok := ctx.Deadline()
	left = time.Until(deadline)
	for c := timeoutOf(ctx); c != nil && c.Err() == nil; c = timeoutOf(c.Context) {
		left = min(left, c.timeLeft())
	}
	return left, ok
}

type timeoutKey struct{}

// timeoutOf returns the innermost result of WithTimeout in a context, or nil.
func timeoutOf(ctx context.Context) *timeoutContext {
	c, _ := ctx.Value(timeoutKey{}).(*timeoutContext)
	return c
}

// timeoutContext doesn't embed ended, because derived contexts would then report a timeout as context.Canceled.
type timeoutContext struct {
	context.Context
	ended         context.Context
	firstDeadline time.Time
	extension     time.Duration // the longest one
	heldBefore    time.Duration
}

func (c *timeoutContext) timeLeft() time.Duration {
	return time.Until(c.firstDeadline) + min(Held(c)-c.heldBefore, c.extension)
}

func (c *timeoutContext) Value(key any) any {
	if key == (timeoutKey{}) {
		return c
	}
	return c.Context.Value(key)
}

func (c *timeoutContext) Done() <-chan struct{} { return c.ended.Done() }

func (c *timeoutContext) Err() error {
	if errors.Is(context.Cause(c.ended), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return c.ended.Err()
}

func (c *timeoutContext) Deadline() (time.Time, bool) {
	own := c.firstDeadline.Add(c.extension)
	if outer, ok := c.Context.Deadline(); ok && outer.Before(own) {
		return outer, true
	}
	return own, true
}
