// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package poll

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks []time.Time
		err := Wait(t.Context(), True("the 20th check", func() bool {
			checks = append(checks, time.Now())
			return len(checks) == 20
		}))
		if err != nil {
			t.Fatal(err)
		}
		if first := checks[1].Sub(checks[0]); first != firstPause {
			t.Errorf("the first pause is %v, want %v", first, firstPause)
		}
		if last := checks[19].Sub(checks[18]); last != longestPause {
			t.Errorf("the last pause is %v, want %v", last, longestPause)
		}
	})
}

func TestWaitReturnsLastErrorAndCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var last error
		err := Wait(ctx, func() error {
			last = fmt.Errorf("no lease at %v", time.Now())
			return last
		})
		if !errors.Is(err, last) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want both %v and the deadline", err, last)
		}
	})
}

// recorder is a test that records its failure instead of ending.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatal(args ...any) { r.failure = fmt.Sprint(args...) }

func TestEventuallyFailsWithWhatIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		Eventually(r, Missing(func() string { return "" }))
		if r.failure != "" {
			t.Errorf("a condition that holds has failed with %q", r.failure)
		}
		Eventually(r, Missing(func() string { return "the port has no address" }))
		if want := "the port has no address (gave up after 3m0s)"; r.failure != want {
			t.Errorf("the failure is %q, want %q", r.failure, want)
		}
	})
}
