// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package poll waits for conditions in tests. The pause between two checks grows, because a check often starts a
// program such as ovn-nbctl, and many tests that poll quickly would starve the daemons that they wait for.
package poll

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// Timeout is how long a test waits for a condition. It is long because the machine may be busy with other work.
const Timeout = 3 * time.Minute

const (
	firstPause   = 5 * time.Millisecond
	longestPause = 250 * time.Millisecond
)

// Wait calls check until it returns nil. If ctx ends first, the error wraps check's last error and the context's cause.
// It calls check at least once.
func Wait(ctx context.Context, check func() error) error {
	pause := firstPause
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w (%w)", err, context.Cause(ctx))
		case <-time.After(pause):
		}
		pause = min(pause*3/2, longestPause)
	}
}

// Within calls check until it returns nil. If that takes longer than timeout, the test fails with check's last error.
// It can also be used in a cleanup function, where the test's context has already ended.
func Within(t testing.TB, timeout time.Duration, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, fmt.Errorf("gave up after %v", timeout))
	defer cancel()
	if err := Wait(ctx, check); err != nil {
		t.Fatal(err)
	}
}

// Eventually is Within with the usual Timeout.
func Eventually(t testing.TB, check func() error) {
	t.Helper()
	Within(t, Timeout, check)
}

// Missing adapts a function that describes what is still missing, and that returns "" once the condition holds.
func Missing(missing func() string) func() error {
	return func() error {
		if why := missing(); why != "" {
			return errors.New(why)
		}
		return nil
	}
}

// True adapts a function that reports whether a condition holds. what names the condition in the failure.
func True(what string, holds func() bool) func() error {
	return func() error {
		if !holds() {
			return fmt.Errorf("still waiting for %s", what)
		}
		return nil
	}
}
