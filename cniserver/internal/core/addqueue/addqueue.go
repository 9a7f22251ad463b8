// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package addqueue limits how many CNI ADDs run at the same time, and rejects one whose turn would come too late.
package addqueue

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

const (
	addsAtOnce = 64 // ADDs at the same time, of each namespace on each network
	busyAdds   = 8  // ADDs in progress beyond which the node counts as busy
	// sandboxTimeout is how long the kubelet waits for all ADDs of a sandbox together.
	sandboxTimeout = 4 * time.Minute
)

// Queues holds one queue for the ADDs of each namespace on each network. If no DHCP server answers, or pods request
// something that they can't get, each ADD runs until its timeout. With separate queues, it then delays no other
// namespace or network.
type Queues struct {
	limit int // ADDs of each queue that run at the same time

	mu     sync.Mutex
	queues map[string]*queue // the queues in use, by name
	// began says for each sandbox that may still be starting when its first ADD arrived.
	began map[string]time.Time
	// busyUntil is when Open vSwitch will have caught up with the ADDs that have ended.
	busyUntil time.Time
}

// queue lets up to queues.limit ADDs run at the same time. Others wait, or fail if their turn would come too late.
type queue struct {
	turns   *semaphore.Weighted // first come, first served
	members int                 // ADDs that wait or run
	// typical is the average time of recent ADDs. Like their timeout, it leaves out the waits for the cap on frames.
	typical time.Duration
}

// New returns the queues of a node, which are all empty.
func New() *Queues {
	return &Queues{limit: addsAtOnce, queues: map[string]*queue{}, began: map[string]time.Time{}}
}

// WithTimeout returns the context of an ADD that has just arrived. Under a cap on frames, the ADDs of one sandbox count as
// one start: see framebudget.Starting.
func (q *Queues) WithTimeout(ctx context.Context, sandbox string, timeout time.Duration) (context.Context, context.CancelFunc) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.began, func(_ string, at time.Time) bool { return time.Since(at) >= sandboxTimeout })
	if _, ok := q.began[sandbox]; !ok {
		q.began[sandbox] = time.Now()
	}
	return framebudget.Starting(ctx, q.began[sandbox], timeout)
}

// WaitForTurn returns when it is the ADD's turn in the queue with this name. It fails at once if the ADD would not be done
// before ctx ends. Its errors have CNI code 11 (try again later). The caller calls leave when the ADD ends.
func (q *Queues) WaitForTurn(ctx context.Context, name string) (leave func(), err error) {
	one, err := q.addToQueue(ctx, name)
	if err != nil {
		return nil, err
	}
	err = one.turns.Acquire(ctx, 1)
	began, heldBefore := time.Now(), framebudget.Held(ctx)
	leave = func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if err == nil {
			took := time.Since(began) - (framebudget.Held(ctx) - heldBefore)
			// This is a moving average over roughly the last eight ADDs.
			one.typical += (took - one.typical) / 8
			one.turns.Release(1)
		}
		if q.memberCount() > busyAdds {
			q.busyUntil = time.Now().Add(framebudget.LongestQueueing)
		}
		one.members--
		if one.members == 0 {
			delete(q.queues, name)
		}
	}
	if err != nil {
		leave()
		// Remedy: If the error persists, look in the node daemon's log for what delays the node's other pods.
		return nil, cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("waited for %d other pods that are starting: %w", q.limit, context.Cause(ctx)))
	}
	return leave, nil
}

// addToQueue counts an ADD into a queue, or rejects it if its turn would come too late.
func (q *Queues) addToQueue(ctx context.Context, name string) (*queue, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	one := q.queues[name]
	if one == nil {
		one = &queue{turns: semaphore.NewWeighted(int64(q.limit))}
		q.queues[name] = one
	}
	if before := one.members - q.limit; before >= 0 {
		expected := time.Duration(before/q.limit+2) * one.typical
		if left, ok := framebudget.TimeLeft(ctx); ok && left < expected {
			// Remedy: If the error persists, look in the node daemon's log for what delays the node's other pods.
			return nil, cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("the node is busy starting %d pods for this namespace and network, and %d more are waiting: this one would take about %v", q.limit, before, expected.Round(time.Second)))
		}
	}
	one.members++
	return one, nil
}

// IsBusy reports whether more than busyAdds ADDs wait or run, in all queues together, or did so a moment ago.
func (q *Queues) IsBusy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.memberCount() > busyAdds || time.Now().Before(q.busyUntil)
}

// memberCount returns how many ADDs wait or run. The caller holds q.mu.
func (q *Queues) memberCount() (members int) {
	for _, one := range q.queues {
		members += one.members
	}
	return members
}

// WaitingCount returns how many ADDs wait in all queues.
func (q *Queues) WaitingCount() (waiting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, one := range q.queues {
		waiting += max(0, one.members-q.limit)
	}
	return waiting
}
