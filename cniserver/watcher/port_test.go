// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// disabledPort is a guest's port that OVN hasn't enabled yet. It counts the frames that exceed a quota.
type disabledPort struct {
	quota        *rate.Limiter
	sent, excess int
}

func (p *disabledPort) Send([]byte) error {
	p.sent++
	if !p.quota.Allow() {
		p.excess++
	}
	return nil
}

func (p *disabledPort) Receive(ctx context.Context) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (p *disabledPort) SelectFamily(netip.Addr) error { return nil }

// TestAnnouncementsLeaveHalfOfQuota checks that the node's own announcements of a migrated guest, which the watcher
// can't tell from the guest's frames, don't look like a flood. The test runs on a simulated clock.
func TestAnnouncementsLeaveHalfOfQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port := &disabledPort{quota: rate.NewLimiter(quotaRate, quotaBurst/2)}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		err := neigh.Announce(ctx, port, net.HardwareAddr{2, 0, 0, 0, 0, 1}, netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("192.0.2.1"))
		if !errors.Is(err, context.DeadlineExceeded) || port.sent == 0 || port.excess > 0 {
			t.Errorf("got %v, and %d of %d announcements exceed half of the quota; want a timeout and no excess", err, port.excess, port.sent)
		}
	})
}
