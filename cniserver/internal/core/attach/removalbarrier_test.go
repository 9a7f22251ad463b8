// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

func TestRemovalBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			name, version string
			noticed       *uint64
			answerAfter   time.Duration
			wantTime      time.Duration
			wantErr       error
		}{
			{"fixed OVN", "25.03.0", nil, time.Second, 0, nil},
			{"many removals", "", nil, time.Millisecond, 7 * time.Millisecond, nil},
			{"new removal", "24.09.3", new(uint64(39)), time.Second, 2 * time.Second, nil},
			{"no new removal", "24.09.3", new(uint64(40)), time.Second, 0, nil},
			{"ovn-controller hangs", "23.03.1", nil, time.Hour, 5 * time.Second, context.DeadlineExceeded},
		} {
			b := &removalBarrier{
				ovnVersion: func() string { return test.version },
				removals:   func() uint64 { return 40 },
				ping:       func(ctx context.Context) error { return backoff.Sleep(ctx, test.answerAfter) },
				timeout:    5 * time.Second,
				turn:       semaphore.NewWeighted(1),
				noticed:    test.noticed,
			}
			start := time.Now()
			var adds sync.WaitGroup
			for range 40 {
				adds.Go(func() {
					err := b.await(t.Context())
					if took := time.Since(start); took != test.wantTime || !errors.Is(err, test.wantErr) {
						t.Errorf("%s: %v after %v, want %v after %v", test.name, err, took, test.wantErr, test.wantTime)
					}
				})
			}
			adds.Wait()
		}
	})
}
