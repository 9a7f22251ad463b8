// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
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
