// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package keylock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

var errPreempted = errors.New("preempted")

// TestInterrupt checks that a DEL interrupts an ADD, and gets the lock only when the ADD has ended.
func TestInterrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Locks
		add, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		unlockAdd, err := l.Lock(add, "a", cancel)
		if err != nil {
			t.Fatal(err)
		}
		unlockOther, err := l.Lock(t.Context(), "b", nil)
		if err != nil {
			t.Fatal(err)
		}
		unlockOther()
		inDel := false
		go func() {
			l.Interrupt("a", errPreempted)
			unlock, err := l.Lock(t.Context(), "a", nil)
			if err != nil {
				t.Error(err)
				return
			}
			inDel = true
			l.Interrupt("a", errPreempted) // a second DEL does not end the first
			unlock()
		}()
		synctest.Wait()
		if add.Err() == nil {
			t.Error("the ADD was not ended")
		}
		if inDel {
			t.Error("the DEL did not wait for the ADD")
		}
		unlockAdd()
		synctest.Wait()
		if !inDel {
			t.Error("the DEL did not get its turn")
		}
	})
}

func TestWaitingEndsWithTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Locks
		unlock, err := l.Lock(t.Context(), "a", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer unlock()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := l.Lock(ctx, "a", nil); err != context.Canceled {
			t.Errorf("got error %v", err)
		}
		if _, ok := l.TryLock("a"); ok {
			t.Error("two have the lock")
		}
	})
}

// TestPreempt checks that a DEL ends the ADD that has the lock while a second ADD waits, and that only one of them
// has the lock at a time.
func TestPreempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Locks
		var ended, got []string
		add := func(name string) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			unlock, err := l.Lock(ctx, "a", cancel)
			if err != nil {
				t.Error(err)
				return
			}
			defer unlock()
			<-ctx.Done()
			if !errors.Is(context.Cause(ctx), errPreempted) {
				t.Errorf("%s ended by %v", name, context.Cause(ctx))
			}
			ended = append(ended, name)
		}
		go add("first")
		synctest.Wait()
		go add("second")
		synctest.Wait()
		unlock, err := l.Preempt(t.Context(), "a", errPreempted)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, ended...)
		unlock()
		synctest.Wait()
		// The second ADD may have got the lock before the DEL, which then has ended it too.
		if len(got) == 0 || got[0] != "first" {
			t.Errorf("ended before the DEL: %v", got)
		}
		if unlock, err = l.Preempt(t.Context(), "a", errPreempted); err != nil {
			t.Fatal(err)
		}
		if len(ended) != 2 {
			t.Errorf("ended: %v", ended)
		}
		// A DEL is not interrupted.
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := l.Preempt(ctx, "a", errPreempted); !errors.Is(err, context.Canceled) {
			t.Errorf("the lock of a DEL was taken: %v", err)
		}
		if other, err := l.Preempt(ctx, "b", errPreempted); err != nil {
			t.Errorf("another key had to wait: %v", err)
		} else {
			other()
		}
		unlock()
		if len(l.held) != 0 {
			t.Errorf("%d locks are left", len(l.held))
		}
	})
}
