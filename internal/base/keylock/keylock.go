// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package keylock has one lock for each key. The holder of a lock can be interrupted.
package keylock

import (
	"context"
	"sync"
)

// Locks has the locks of all keys. The zero value is ready for use.
type Locks struct {
	mu   sync.Mutex
	held map[string]*holder
}

type holder struct {
	interrupt func(cause error)
	done      chan struct{}
}

// Lock waits until nobody else has the lock of key, or ctx ends. Interrupt and Preempt call
// interrupt, which should end the holder's work. It is nil for work that must be finished.
func (l *Locks) Lock(ctx context.Context, key string, interrupt func(cause error)) (unlock func(), err error) {
	return l.lock(ctx, key, interrupt, func(*holder) {})
}

// Preempt is like Lock, for work that must be finished. It interrupts the present holder.
func (l *Locks) Preempt(ctx context.Context, key string, cause error) (unlock func(), err error) {
	return l.lock(ctx, key, nil, func(other *holder) { other.interrupt(cause) })
}

func (l *Locks) lock(ctx context.Context, key string, interrupt func(error), waitFor func(*holder)) (unlock func(), err error) {
	for {
		unlock, other := l.try(key, interrupt)
		if other == nil {
			return unlock, nil
		}
		waitFor(other)
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-other.done:
		}
	}
}

// TryLock is like Lock, but returns false at once if somebody has the lock.
func (l *Locks) TryLock(key string) (unlock func(), ok bool) {
	unlock, other := l.try(key, nil)
	return unlock, other == nil
}

func (l *Locks) try(key string, interrupt func(error)) (unlock func(), other *holder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if other := l.held[key]; other != nil {
		return nil, other
	}
	if l.held == nil {
		l.held = map[string]*holder{}
	}
	if interrupt == nil {
		interrupt = func(error) {}
	}
	h := &holder{interrupt, make(chan struct{})}
	l.held[key] = h
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.held, key)
		close(h.done)
	}, nil
}

// Interrupt interrupts the holder of key's lock, if there is one, and doesn't wait.
func (l *Locks) Interrupt(key string, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.held[key]; h != nil {
		h.interrupt(cause)
	}
}
