// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

const (
	// countInterval is the time between two readings of an attachment's counters. The trace command reads them too.
	countInterval = 30 * time.Second
	// countTimeout is how long ovs-vswitchd may take for one reading.
	countTimeout = 2 * time.Second
)

// readCounters adds what nftables and Open vSwitch have counted to an attachment's history.
func (m *Monitor) readCounters(ctx context.Context, a state.Attachment) {
	filtered := m.cfg.TakeFiltered(a)
	inbound, hasInbound := m.countInbound(ctx, a)
	now := time.Now()
	m.update(a, func(w *watch) {
		w.nextCount = now.Add(countInterval)
		for reason, frames := range filtered {
			w.history.count(now, reason, frames)
		}
		if !hasInbound {
			return
		}
		if w.inbound != nil && inbound > *w.inbound {
			w.history.count(now, OtherDestination, inbound-*w.inbound)
		}
		w.inbound = &inbound
	})
}

// countInbound returns how many packets for other addresses were sent to a possible router. That includes those for its virtual
// MAC addresses, to which hosts send if a group of members is their gateway.
func (m *Monitor) countInbound(ctx context.Context, a state.Attachment) (total uint64, ok bool) {
	if !a.MayForward() && !m.cfg.Attachments.HasOtherInterface(a) {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	counts, err := m.cfg.CountInbound(ctx, append(a.VirtualMACs(), a.HardwareAddr()))
	if err != nil {
		m.cfg.Log.Debug("can't read how many forwarded packets are dropped", "err", err)
		return 0, false
	}
	for _, count := range counts {
		total += count
	}
	return total, true
}
