// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
)

var (
	// once is for the probe of a segment on which nothing is expected to have changed.
	once = probe.Patience{Tries: 1, Wait: time.Second}
	// thorough is for a probe whose loss is evidence of a fault.
	thorough = probe.Patience{Tries: 3, Wait: 600 * time.Millisecond}
	// comparing is for the many probes that narrow down a cause.
	comparing = probe.Patience{Tries: 2, Wait: 800 * time.Millisecond}
	// brief is for a probe that is expected to have no effect.
	brief = probe.Patience{Tries: 1, Wait: 300 * time.Millisecond}
	// quick is for a host that has just replied to another probe.
	quick = probe.Patience{Tries: 2, Wait: 200 * time.Millisecond}
)

// sender asks the site in a workload's name.
type sender struct {
	workload
	*probe.Sender
}

// withSender calls test with a sender. If it returns an error, the probes' results say nothing about the site.
func (m *Monitor) withSender(w workload, test func(*sender)) error {
	return m.prober.WithSender(w.asSource(), w.sourcePrefix(), func(s *probe.Sender) {
		w.mtu = min(w.mtu, s.PortMTU)
		test(&sender{w, s})
	})
}

// reachesSite reports whether the site answers a small probe. hop is the next hop, if that has replied.
func (s *sender) reachesSite(ctx context.Context, p probe.Patience) (hop probe.Neighbor, ok bool) {
	hop, ok = s.Resolve(ctx, p, s.nextHop)
	if ok && s.Segment().IsRouted() {
		ok = s.ping(ctx, p, hop, probe.SmallPacket)
	}
	return hop, ok
}

// findItself reports whether a host answers, and not just a switch in its place.
func (s *sender) findItself(ctx context.Context, p probe.Patience, addr netip.Addr) (probe.Neighbor, bool) {
	host, ok := s.Resolve(ctx, p, addr)
	return host, ok && s.Poll(ctx, p, host)
}

// ping reports whether a packet of a size gets to the site through hop, and back.
func (s *sender) ping(ctx context.Context, p probe.Patience, hop probe.Neighbor, size int) bool {
	destination := hop.Addr
	if s.Segment().IsRouted() {
		destination = s.RelayNextHop
	}
	return s.Ping(ctx, p, hop, destination, size)
}

// measureSize returns the largest packet that passes, or 0 if no probe works, and whether that was tested in both directions.
func (s *sender) measureSize(ctx context.Context, hop probe.Neighbor, likely int) (size int, byPing bool) {
	size = largestPassing(s.mtu, likely, func(p probe.Patience, size int) bool { return s.ping(ctx, p, hop, size) })
	if size > 0 || s.source.Is6() || s.Segment().IsRouted() {
		return size, size > 0
	}
	passes := func(p probe.Patience, size int) bool {
		s.DiscardLateReplies(ctx)
		return s.SendLongARP(ctx, p, hop, size)
	}
	size = largestPassing(s.mtu, likely, passes)
	if size == s.mtu && size != likely && !passes(quick, size) { // The reply was to a request of the workload itself.
		size = largestPassing(s.mtu, likely, passes)
	}
	return size, false
}
