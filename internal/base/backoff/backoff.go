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
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
