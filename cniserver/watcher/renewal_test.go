// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"testing"
	"time"
)

func TestOnlyReleaseEndsGivenLease(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lease := leaseOf("192.0.2.10", now)
	s, _ := NewState(now).Next(now, Ack{Lease: lease})
	s, _ = s.Next(now, Nak{Addr: lease.Addr.Addr()})
	if given := s.Renewal.GivenUntil; given.IsZero() || !given.Equal(lease.Expires) {
		t.Errorf("after a NAK, the given lease ends at %v, want %v", given, lease.Expires)
	}
	s, _ = s.Next(now, Release{Addr: lease.Addr.Addr()})
	if given := s.Renewal.GivenUntil; !given.IsZero() {
		t.Errorf("after a RELEASE, the given lease still lasts until %v", given)
	}
}
