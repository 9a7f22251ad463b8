// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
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

// changeTime is how long a change of a port's addresses explains dropped packets. Within that time, Linux and Windows give up
// an unconfirmed neighbor, and even a busy OVN allows a new address.
const changeTime = time.Minute

// inboundCounter follows Open vSwitch's count of the packets that are sent to a port for other addresses than its own.
//
// A healthy port gets some when its addresses change: late ones for an address that it had, and early ones for an address that
// OVN doesn't know yet. The count doesn't tell addresses apart, so all packets around a change are left out, unless drops
// were lasting before it.
type inboundCounter struct {
	// packets is the count at the time readAt, which is zero before the first reading.
	packets uint64
	readAt  time.Time
	// addrs are the port's addresses, sorted. Their last change explains packets until explainedUntil.
	addrs          []netip.Addr
	explainedUntil time.Time
	// excusedAt is the time of the last reading whose packets were left out for that reason.
	excusedAt time.Time
}

// followAddresses notes the port's present addresses. The port's start is a change too, because a previous sandbox may
// have had the same MAC address.
func (c *inboundCounter) followAddresses(now time.Time, p port, h history) {
	before := c.addrs
	c.addrs = slices.SortedFunc(slices.Values(p.addrs.Addrs()), netip.Addr.Compare)
	hasChanged := c.readAt.IsZero() || !slices.Equal(before, c.addrs)
	if !hasChanged || slices.Contains(h.lasting(now), dropreason.OtherDestination) {
		return
	}
	c.explainedUntil = now.Add(changeTime)
	if r := h[dropreason.OtherDestination]; r != nil && !r.hasEnded(now) && !r.hasEvent {
		delete(h, dropreason.OtherDestination) // the node may be the last to learn of the change
	}
}

// addReading adds the packets since the last reading to a history, unless a change of addresses explains them.
func (c *inboundCounter) addReading(now time.Time, packets uint64, h history) {
	switch {
	case packets <= c.packets:
	case c.readAt.Before(c.explainedUntil):
		c.excusedAt = now
	default:
		h.count(now, dropreason.OtherDestination, packets-c.packets)
	}
	c.packets = packets
	c.readAt = now
}
