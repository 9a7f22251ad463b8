// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"
)

// followLifetime restarts the Keeper with a SetLifetime, and returns a function that tells when the address ends.
func (s *stage) followLifetime() (end func() time.Time) {
	var last time.Time
	s.cfg.SetLifetime = func(_ string, lease Lease, _ time.Time) error {
		s.set(func() { last = lease.Expires })
		return nil
	}
	s.restart()
	return func() (end time.Time) {
		s.set(func() { end = last })
		return end
	}
}

func TestLifetimeFollowsRenewalsWhileCallbacksFail(t *testing.T) {
	onStage(t, func(s *stage) {
		end := s.followLifetime()
		first := s.acquire("a")
		s.set(func() { s.refuse = errors.New("no API") })
		s.until(first.Expires.Add(time.Hour))
		if lease, ok := s.k.Lease("a"); !ok || !end().Equal(lease.Expires) {
			t.Errorf("the address ends at %v, and the lease at %v", end(), lease.Expires)
		}
	})
}

func TestLifetimeOfResumedLease(t *testing.T) {
	onStage(t, func(s *stage) {
		end := s.followLifetime()
		lease := s.acquire("a")
		s.serve(func(sent) [][]byte { return nil })
		lease.Expires = time.Now().Add(time.Second)
		if err := errors.Join(s.k.Forget(s.t.Context(), "a"), s.k.Resume(s.t.Context(), "a", client(), lease)); err != nil {
			s.t.Fatal(err)
		}
		if want := time.Now().Add(minResumeTime); !end().Equal(want) {
			t.Errorf("the address ends at %v, want %v", end(), want)
		}
	})
}

// TestLifetimeAfterUpgrade begins with the record of a Keeper that has set no lifetime.
func TestLifetimeAfterUpgrade(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		end := s.followLifetime()
		if err := s.k.RefreshLifetime(s.t.Context(), "a"); err != nil || !end().Equal(lease.Expires) {
			t.Errorf("the address ends at %v, and the lease at %v; error: %v", end(), lease.Expires, err)
		}
		s.restart()
		if r, _ := s.k.records.Get("a"); !r.hasLifetime {
			t.Error("the stored record doesn't tell an older daemon about the lifetime")
		}
		if told := s.heard(); len(told) > 0 {
			t.Errorf("the restart has reported %v", told)
		}
	})
}

func TestOlderKeeperReportsLeaseWithLifetime(t *testing.T) {
	for _, isIPv6 := range []bool{false, true} {
		lease := &Lease{Acquired: time.Now().UTC(), HardwareAddr: client().Config.HardwareAddr}
		data, err := json.Marshal(leaseRecord{State: bound, Client: storedClient{IPv6: isIPv6}, Lease: lease, Notified: lease, hasLifetime: true})
		var older plainRecord
		if err := errors.Join(err, json.Unmarshal(data, &older)); err != nil {
			t.Fatal(err)
		}
		if leaseRecord(older).wasLeaseChangeReported() || older.Notified.Acquired.IsZero() != isIPv6 {
			t.Errorf("an older Keeper would not apply this lease as intended: %s", data)
		}
	}
}

func TestPingIgnoresHangingCallback(t *testing.T) {
	onStage(t, func(s *stage) {
		s.cfg.OnChange = func(ctx context.Context, _ string, _, _ Lease) error {
			<-ctx.Done()
			return ctx.Err()
		}
		s.restart()
		lease := s.acquire("a")
		for time.Now().Before(lease.Expires) {
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
			if err := s.k.Ping(ctx); err != nil {
				s.t.Fatal(err)
			}
			cancel()
			time.Sleep(10 * time.Second)
		}
	})
}

func TestPingFindsStuckLoop(t *testing.T) {
	k := &Keeper{pings: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := k.Ping(ctx); err != nil {
		t.Errorf("before Run: %v", err)
	}
	ended := make(chan struct{})
	k.ended.Store(&ended)
	if k.Ping(ctx) == nil {
		t.Error("a loop that doesn't respond passes")
	}
	close(ended)
	if err := k.Ping(t.Context()); err != nil {
		t.Errorf("after Run: %v", err)
	}
}
