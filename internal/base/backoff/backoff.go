// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package backoff computes the delays between retries, and sleeps until a context ends. It imports only the standard
// library, so that every package can use it. Callers that need jitter add it themselves.
package backoff

import (
	"context"
	"time"
)

// Delay returns first doubled n times, but no more than longest. It doesn't overflow for any n.
func Delay(first, longest time.Duration, n int) time.Duration {
	n = max(n, 0)
	if first > longest>>n {
		return longest
	}
	return first << n
}

// Sleep waits for d. If ctx ends first, it returns ctx's error.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// After is time.After for a delay that may have passed, and then needs no timer. In virtual time, the race detector of Go 1.26
// crashes if two goroutines wait for such timers at once, because all timers of a test share one of its contexts.
func After(d time.Duration) <-chan time.Time {
	if d > 0 {
		return time.After(d)
	}
	due := make(chan time.Time, 1)
	due <- time.Now()
	return due
}
