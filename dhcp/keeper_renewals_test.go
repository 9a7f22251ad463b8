// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"fmt"
	"testing"
	"time"
)

func TestKeeperCountsUnansweredRenewals(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.serve(silent)
		s.until(lease.Rebind.Add(-time.Microsecond))
		if r := s.k.Renewals("a"); r.Unanswered < 3 || r.UnansweredByAll != 0 || r.Since.Before(lease.Renew) {
			t.Errorf("before T2: %+v", r)
		}
		s.serve(func(f sent) [][]byte { return honest(f) })
		s.until(lease.Expires)
		r := s.k.Renewals("a")
		if r.Unanswered != 0 || r.WasRenewed || !r.WasRebound {
			t.Errorf("after rebinding: %+v", r)
		}
		s.serve(silent)
		s.until(r.Lease.Expires.Add(time.Minute))
		if r := s.k.Renewals("a"); r.UnansweredByAll < 2 || r.Lease.Server != lease.Server {
			t.Errorf("after the expiry: %+v", r)
		}
	})
}

// TestRenewalsRecoverSoonAfterAnOutage ends outages of a twelve-hour lease's server in RENEWING and in REBINDING.
func TestRenewalsRecoverSoonAfterAnOutage(t *testing.T) {
	const longestWait = 10 * time.Minute
	for _, isGuest := range []bool{false, true} {
		for _, test := range []struct {
			outage, recovery time.Duration
			mostFailures     int
		}{
			{outage: 95 * time.Second, recovery: 80 * time.Second, mostFailures: 2},
			{outage: 10 * time.Minute, recovery: 6 * time.Minute, mostFailures: 8},
			{outage: 3 * time.Hour, recovery: 12 * time.Minute, mostFailures: 30},
			{outage: 320 * time.Minute, recovery: 12 * time.Minute, mostFailures: 50},
		} {
			t.Run(fmt.Sprintf("guest %t, %v", isGuest, test.outage), func(t *testing.T) {
				onStage(t, func(s *stage) {
					s.cfg.LongestRenewalWait = longestWait
					s.restart()
					grant := func(f sent) [][]byte { return honest(f, leaseTime(12*time.Hour)) }
					s.serve(grant)
					lease := s.acquireAs(isGuest)
					s.serve(silent)
					for s.until(lease.Renew); s.k.Renewals("a").Unanswered == 0; {
						s.until(time.Now().Add(time.Second))
					}
					s.until(s.k.Renewals("a").Since.Add(test.outage))
					if r := s.k.Renewals("a"); r.Unanswered > test.mostFailures {
						s.t.Errorf("%d attempts during the outage, want at most %d", r.Unanswered, test.mostFailures)
					}
					s.serve(grant)
					s.until(time.Now().Add(test.recovery))
					if r := s.k.Renewals("a"); r.Unanswered > 0 || !r.Lease.Expires.After(lease.Expires) {
						s.t.Errorf("%v after the outage, %d attempts are unanswered, and the lease ends at %v", test.recovery, r.Unanswered, r.Lease.Expires)
					}
				})
			})
		}
	}
}

// acquireAs gets a lease for the key "a", as a pod or for a guest.
func (s *stage) acquireAs(isGuest bool) Lease {
	s.t.Helper()
	s.k.withGuestConn = func(_ context.Context, _ string, do func(conn) error) error { return do(newWire(s.t, s.exchange)) }
	c := client()
	c.Guest = isGuest
	lease, err := s.k.Acquire(s.t.Context(), "a", c)
	if err != nil {
		s.t.Fatal(err)
	}
	return lease
}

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
