// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

func (s *rowStore) Recompute(context.Context, string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recomputes++
	return nil
}

func (b *bench) wantRecomputes(after time.Duration, want int) {
	b.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	b.db.do(func() {
		if got := b.db.recomputes; got != want {
			b.t.Errorf("%d recomputes after %v more, want %d", got, after, want)
		}
	})
}

func (s *southboundFake) setMissing(missing bool, ports ...string) {
	s.do(func() {
		for _, port := range ports {
			s.bindings[port] = sbdb.Binding{Chassis: "n1", MissesBroadcasts: missing}
		}
	})
}

func TestFloodRepairBacksOff(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		b.wantRecomputes(time.Minute, 0)
		s.setMissing(true, port1, "ns.net_ns_p2")
		b.pending.addAll()
		b.wantRecomputes(0, 1)
		b.wantRecomputes(time.Minute, 6)
		s.setMissing(false, port1, "ns.net_ns_p2")
		b.wantRecomputes(time.Hour, 6)
		s.setMissing(true, port1)
		b.pending.addAll()
		b.wantRecomputes(0, 7)
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"), fixture.Pod("p2", mac2, "192.0.2.2/24"))
}

func TestDisabledPortNeedsNoFloodRepair(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		s.setMissing(true, port1)
		enable := func(enabled bool) {
			b.pending.call(func(Database) {
				b.loop.checkFlooding(time.Now(), rowgroup.Port("ns/net", "ns", "p1"), nbdb.Rows{Ports: []nbdb.Port{{Enabled: &enabled}}})
			})
		}
		enable(false)
		b.wantRecomputes(time.Minute, 0)
		enable(true)
		b.wantRecomputes(minRepairWait/2, 0)
		b.wantRecomputes(minRepairWait/2, 1)
	}, fixture.NAD)
}
