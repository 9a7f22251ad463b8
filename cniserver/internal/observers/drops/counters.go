// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

const (
	// countInterval is the time between two readings of an attachment's counters. The trace command reads them too.
	countInterval = 30 * time.Second
	// countTimeout is how long ovs-vswitchd may take for one reading.
	countTimeout = 2 * time.Second
)

// readFiltered adds what nftables has counted to an attachment's history.
func (m *Monitor) readFiltered(a state.Attachment) {
	filtered := m.cfg.TakeFiltered(a)
	now := time.Now()
	m.update(a, func(w *watch) {
		for reason, frames := range filtered {
			w.historyOf(reason).count(now, reason, frames)
		}
	})
}

// readInbound adds the packets for other addresses to the history of a possible router. That includes those for its virtual
// MAC addresses, to which hosts send if a group of members is their gateway.
func (m *Monitor) readInbound(ctx context.Context, a state.Attachment) {
	if a.IsAudited() || !a.MayForward() && !m.cfg.Attachments.HasOtherInterface(a) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	counts, err := m.cfg.CountInbound(ctx, append(a.VirtualMACs(), a.HardwareAddr()))
	if err != nil {
		m.cfg.Log.Debug("can't read how many forwarded packets are dropped", "err", err)
		return
	}
	var total uint64
	for _, count := range counts {
		total += count
	}
	p := m.portOf(m.latest(a))
	m.update(a, func(w *watch) {
		now := time.Now()
		w.inbound.followAddresses(now, p, w.history)
		w.inbound.addReading(now, total, w.history)
	})
}
