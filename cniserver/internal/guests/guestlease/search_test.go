// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

// TestSearchEnds has a server that never answers. A client that claims an address goes on claiming it.
func TestSearchEnds(t *testing.T) {
	const week = 7 * 24 * time.Hour
	claim := watcher.ARP{Sender: netip.MustParseAddr("192.0.2.9")}
	for name, test := range map[string]struct {
		hasClaim         bool
		firstClaim, want time.Duration
	}{
		"no claim":   {want: time.Hour},
		"claim":      {hasClaim: true, want: 24 * time.Hour},
		"late claim": {hasClaim: true, firstClaim: 48 * time.Hour, want: 72 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			var s Search
			var last time.Duration
			opened := time.Now()
			s.Open(opened)
			for elapsed := time.Duration(0); elapsed < week; elapsed += time.Minute {
				now := opened.Add(elapsed)
				if test.hasClaim && elapsed >= test.firstClaim {
					s.NoteFrame(now, watcher.State{}, claim)
				}
				if due := s.Due(watcher.State{}); due.IsZero() || due.After(now) {
					continue
				}
				s.Begin(nil, watcher.State{}, "", func(*Attempt) context.CancelFunc { return func() {} })
				s.Finish(now, &Attempt{})
				last = elapsed
			}
			if (last - test.want).Abs() > 5*time.Minute {
				t.Errorf("the last attempt has begun after %v, want about %v", last, test.want)
			}
		})
	}
}
