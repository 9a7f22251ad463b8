// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"testing"
	"time"
)

func TestFailedRebindChangesNothing(t *testing.T) {
	onStage(t, func(s *stage) {
		old := s.acquire("a")
		s.until(old.Acquired.Add(time.Second))
		for _, server := range []func(sent) [][]byte{silent, nak, func(f sent) [][]byte { return honest(f, yiaddr("192.0.2.99")) }} {
			s.serve(server)
			err := s.k.Rebind(s.t.Context(), "a")
			if r := s.k.Renewals("a"); err == nil || r.Unanswered > 0 || !r.Lease.Expires.Equal(old.Expires) {
				s.t.Errorf("got %+v and the error %v, want the old lease and an error", r, err)
			}
		}
		s.serve(func(f sent) [][]byte { return honest(f) })
		err := s.k.Rebind(s.t.Context(), "a")
		if lease, _ := s.k.Lease("a"); err != nil || !lease.Acquired.After(old.Acquired) {
			s.t.Errorf("got %+v and the error %v, want a new term", lease, err)
		}
	})
}

func TestRetryRepeatsOnlyFailures(t *testing.T) {
	onStage(t, func(s *stage) {
		old := s.acquire("a")
		s.took()
		s.k.Retry("a")
		s.until(old.Renew.Add(-time.Second))
		if got := s.took(); len(got) > 0 {
			s.t.Errorf("a client without a failure has sent %q", got)
		}
		s.serve(silent)
		s.until(old.Expires.Add(time.Hour))
		s.serve(func(f sent) [][]byte { return honest(f) })
		s.k.Retry("a")
		s.until(old.Expires.Add(time.Hour + rediscoverTimeout))
		if _, ok := s.k.Lease("a"); !ok {
			s.t.Error("the client has no new lease")
		}
	})
}
