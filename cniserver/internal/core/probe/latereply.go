// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// An ARP reply doesn't say which request it answers. While a capture asks a host by unicast, a switch may answer an earlier broadcast
// in that host's name, or the broadcast of another capture. So a host has answered by itself only if it has more replies than there
// were broadcasts.

const (
	// lateReplyTime is how long before a capture a broadcast still counts.
	lateReplyTime = 2 * time.Second
	// broadcastMemory is longer than a search for a host.
	broadcastMemory = time.Minute
)

// broadcast is a probe for an address that has been sent on an uplink.
type broadcast struct {
	at      time.Time
	on      state.Segment
	addr    netip.Addr
	replyTo string
}

// broadcastLog has the recent broadcasts of all captures.
type broadcastLog struct {
	mu   sync.Mutex
	sent []broadcast
}

func (l *broadcastLog) add(b broadcast) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = slices.DeleteFunc(l.sent, func(old broadcast) bool { return b.at.Sub(old.at) > broadcastMemory })
	l.sent = append(l.sent, b)
}

// countBroadcasts returns to how many broadcast probes for an address the capture may get a reply.
func (c *Capture) countBroadcasts(as Identity, addr netip.Addr) (count int) {
	c.broadcasts.mu.Lock()
	defer c.broadcasts.mu.Unlock()
	for _, b := range c.broadcasts.sent {
		if b.on == c.on && b.addr == addr && c.began.Sub(b.at) < lateReplyTime && c.receivesAt(as, b.replyTo) {
			count++
		}
	}
	return count
}

// poll is ask for a unicast probe. It asks again for as long as the replies may be those to broadcasts.
func (c *Capture) poll(ctx context.Context, p Patience, as Identity, addr netip.Addr, send func()) net.HardwareAddr {
	for answers := 1; ; answers++ {
		mac := c.ask(ctx, p, as, addr, answersProbe, send)
		isFromHost := func(reply ARP) bool { return answersProbe(reply) && reply.SenderMAC == mac.String() }
		if mac == nil || max(answers, len(c.repliers(as, addr, 0, isFromHost))) > c.countBroadcasts(as, addr) {
			return mac
		}
	}
}

func answersProbe(reply ARP) bool { return reply.Target != lookupSender() }

func anyReply(ARP) bool { return true }
