// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelay(t *testing.T) {
	for n, want := range map[int]time.Duration{
		-1: time.Second, 0: time.Second, 1: 2 * time.Second, 4: 16 * time.Second,
		5: 30 * time.Second, 34: 30 * time.Second, 64: 30 * time.Second, math.MaxInt: 30 * time.Second,
	} {
		if got := Delay(time.Second, 30*time.Second, n); got != want {
			t.Errorf("Delay(1s, 30s, %d) = %v, want %v", n, got, want)
		}
	}
}

func TestSleepEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := Sleep(ctx, time.Second); err != nil || time.Since(start) != time.Second {
			t.Errorf("Sleep = %v after %v, want nil after 1s", err, time.Since(start))
		}
		if err := Sleep(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 3*time.Second {
			t.Errorf("Sleep = %v after %v, want the context's error after 3s", err, time.Since(start))
		}
	})
}

// TestManySleepersWithoutDelay crashes the race detector if After uses a timer.
func TestManySleepersWithoutDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var sleepers sync.WaitGroup
		for range 4 {
			sleepers.Go(func() {
				for range 20000 {
					if err := Sleep(t.Context(), 0); err != nil {
						t.Error(err)
					}
				}
			})
		}
		sleepers.Wait()
		if slept := time.Since(start); slept != 0 {
			t.Errorf("slept for %v", slept)
		}
	})
}
