// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"net/netip"
	"slices"
	"time"
)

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
	if !hasChanged || slices.Contains(h.lasting(now), OtherDestination) {
		return
	}
	c.explainedUntil = now.Add(changeTime)
	if r := h[OtherDestination]; r != nil && !r.hasEnded(now) && !r.hasEvent {
		delete(h, OtherDestination) // the node may be the last to learn of the change
	}
}

// addReading adds the packets since the last reading to a history, unless a change of addresses explains them.
func (c *inboundCounter) addReading(now time.Time, packets uint64, h history) {
	switch {
	case packets <= c.packets:
	case c.readAt.Before(c.explainedUntil):
		c.excusedAt = now
	default:
		h.count(now, OtherDestination, packets-c.packets)
	}
	c.packets = packets
	c.readAt = now
}
