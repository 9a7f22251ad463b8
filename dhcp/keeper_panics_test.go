// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

func TestLeaseIsRenewedWhileCallbacksPanic(t *testing.T) {
	onStage(t, func(s *stage) {
		var calls atomic.Int32
		s.cfg.OnChange = func(context.Context, string, Lease, Lease) error {
			calls.Add(1)
			panic(panics.Injected("in a callback"))
		}
		s.restart()
		s.until(s.acquire("a").Expires.Add(time.Hour))
		if _, ok := s.k.Lease("a"); !ok {
			t.Error("the lease is lost")
		}
		if n := calls.Load(); n < 2 || n > 150 {
			t.Errorf("%d calls in 90 minutes, want about one a minute", n)
		}
	})
}

func TestLeaseExpiresWhileExchangesPanic(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.serve(func(sent) [][]byte { panic(panics.Injected("in an exchange")) })
		s.until(lease.Expires.Add(2 * pauseAfterPanic))
		if told := s.heard(); !slices.Equal(told, []string{"a: 192.0.2.77 lost"}) {
			t.Errorf("told %v", told)
		}
		s.serve(func(f sent) [][]byte { return honest(f) })
		s.until(lease.Expires.Add(time.Minute))
		if _, ok := s.k.Lease("a"); !ok || s.ports != 0 {
			t.Errorf("after the panics: has a lease: %v; %d ports are open", ok, s.ports)
		}
	})
}

func TestKeyWhoseJobsAllPanicDelaysNoOther(t *testing.T) {
	onStage(t, func(s *stage) {
		s.acquire("a")
		lease := s.acquire("b")
		var jobs atomic.Int32
		s.cfg.KeyContext = func(ctx context.Context, key string) context.Context {
			if key == "a" {
				jobs.Add(1)
				panic(panics.Injected("in every job"))
			}
			return ctx
		}
		s.restart()
		s.until(lease.Expires.Add(time.Minute))
		if _, ok := s.k.Lease("b"); !ok {
			t.Error("the other lease is lost")
		}
		if n := jobs.Load(); n < 2 || n > 100 {
			t.Errorf("%d jobs, want a few renewals, and one expiry a second", n)
		}
	})
}
