// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addqueue

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// newQueue returns queues with one that is named lan.
func newQueue(limit int) (*Queues, *queue) {
	one := &queue{turns: semaphore.NewWeighted(int64(limit))}
	return &Queues{limit: limit, queues: map[string]*queue{"lan": one}}, one
}

// adds has n ADDs enter a queue at once, and lets each take some time. It
// returns how many were done, and when the last of the others was refused.
func adds(t *testing.T, q *Queues, one *queue, n int, takes, deadline time.Duration) (done int, refused time.Duration) {
	t.Helper()
	began := time.Now()
	q.queues["lan"] = one // it has left after the ADDs before
	type result struct {
		err   error
		after time.Duration
	}
	results := make(chan result, n)
	for range n {
		go func() {
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			leave, err := q.WaitForTurn(ctx, "lan")
			after := time.Since(began)
			if err == nil {
				time.Sleep(takes)
				leave()
			}
			results <- result{err, after}
		}()
		synctest.Wait()
	}
	for range n {
		r := <-results
		if r.err == nil {
			done++
			continue
		}
		refused = max(refused, r.after)
		if code := cnierr.Convert(r.err).Code; code != types.ErrTryAgainLater {
			t.Errorf("code %d: %v", code, r.err)
		}
	}
	return done, refused
}

// TestQueue checks that ADDs wait for their turn, and are refused at once if it would come too late.
func TestQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, one := newQueue(4)
		if done, _ := adds(t, q, one, 40, time.Second, 45*time.Second); done != 40 {
			t.Errorf("%d of 40 ADDs were done, for which there is time", done)
		}
		// If each takes a second, those that would not be done in time are refused at once.
		one.typical = time.Second
		done, refused := adds(t, q, one, 40, time.Second, 5500*time.Millisecond)
		if done != 20 || refused != 0 {
			t.Errorf("%d of 40 ADDs were done in 5.5 s, want 20; the last was refused after %v", done, refused)
		}
		// If no DHCP server answers, only the first ADDs wait for it. The others are refused at once.
		adds(t, q, one, 40, 45*time.Second, 46*time.Second)
		one.typical = 45 * time.Second
		if done, refused := adds(t, q, one, 8, 45*time.Second, 45*time.Second); done != 4 || refused != 0 {
			t.Errorf("%d of 8 ADDs were taken, the last was refused after %v", done, refused)
		}
		// When ADDs are quick again, the queue soon accepts as many as before.
		for range 30 {
			adds(t, q, one, 4, 100*time.Millisecond, 45*time.Second)
		}
		if done, _ := adds(t, q, one, 40, 100*time.Millisecond, 45*time.Second); done != 40 {
			t.Errorf("%d of 40 ADDs were done, for which there is time again", done)
		}
		if one.members != 0 || !one.turns.TryAcquire(int64(q.limit)) {
			t.Errorf("%d wait or run", one.members)
		}
	})
}

// TestQueueLeft checks that ADDs that are cancelled leave the queue, even at the moment when their turn comes.
func TestQueueLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, one := newQueue(1)
		leave, err := q.WaitForTurn(t.Context(), "lan")
		if err != nil {
			t.Fatal(err)
		}
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			go func() {
				if leave, err := q.WaitForTurn(ctx, "lan"); err == nil {
					leave()
				} else if !errors.Is(err, context.DeadlineExceeded) {
					t.Error(err)
				}
			}()
		}
		time.Sleep(time.Second)
		leave()
		synctest.Wait()
		if one.members != 0 || !one.turns.TryAcquire(int64(q.limit)) {
			t.Errorf("%d wait or run", one.members)
		}
	})
}

// TestQueues checks that ADDs on a network whose DHCP server doesn't answer hold up no other namespace or network.
func TestQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queues{limit: 4, queues: map[string]*queue{}}
		ctx, cancel := context.WithCancel(t.Context())
		for range 40 {
			go func() {
				if leave, err := q.WaitForTurn(ctx, "ns/dead"); err == nil {
					<-ctx.Done()
					leave()
				}
			}()
		}
		synctest.Wait()
		for _, name := range []string{"ns/well", "other/dead"} {
			soon, end := context.WithTimeout(t.Context(), time.Second)
			leave, err := q.WaitForTurn(soon, name)
			if end(); err != nil {
				t.Fatalf("an ADD of %s waits: %v", name, err)
			}
			leave()
		}
		cancel()
		synctest.Wait()
		if len(q.queues) != 0 {
			t.Errorf("queues are left: %v", q.queues)
		}
	})
}

// TestBusyCountsAllQueues starts the ADDs of a drain, each in a namespace of its own.
func TestBusyCountsAllQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queues{limit: 4, queues: map[string]*queue{}}
		var leave func()
		for i := range busyAdds + 1 {
			if q.IsBusy() {
				t.Fatalf("the node is busy with %d ADDs", i)
			}
			var err error
			leave, err = q.WaitForTurn(t.Context(), string(rune('a'+i)))
			if err != nil {
				t.Fatal(err)
			}
		}
		if !q.IsBusy() {
			t.Errorf("the node isn't busy with %d ADDs", busyAdds+1)
		}
		leave()
		if !q.IsBusy() {
			t.Error("the node isn't busy for the last ADDs of the drain, whose frames queue behind those of the others")
		}
		time.Sleep(framebudget.LongestQueueing)
		if q.IsBusy() {
			t.Error("the node stays busy after an ADD has ended")
		}
	})
}
