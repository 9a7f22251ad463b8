// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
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
	err := m.prober.WithSender(w.asSource(), w.sourcePrefix(), func(s *probe.Sender) {
		w.mtu = min(w.mtu, s.PortMTU)
		test(&sender{w, s})
	})
	m.noteConfirmation(w, err)
	return err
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

const (
	// leastMTU is the smallest MTU that a link is believed to have. Some firewalls drop ICMP above 1,024 bytes, and that is no
	// fault of the network.
	leastMTU = 1200
	// ethernetMTU is what a port has that nobody has configured.
	ethernetMTU = 1500
)

// largestPassing returns the largest size up to mtu that passes, or 0 if even leastMTU doesn't. likely is the last result, or 0.
func largestPassing(mtu, likely int, passes func(p probe.Patience, size int) bool) int {
	if passes(quick, mtu) {
		return mtu
	}
	if mtu <= leastMTU || !passes(quick, leastMTU) {
		return 0
	}
	passing, lost := leastMTU, mtu
	try := func(size int) {
		switch {
		case size <= passing || size >= lost:
		case passes(quick, size):
			passing = size
		default:
			lost = size
		}
	}
	for _, size := range []int{likely, likely + 1, ethernetMTU, ethernetMTU + ether.VLANTagLen + 1} {
		try(size)
	}
	for lost-passing > 1 {
		try((passing + lost) / 2)
	}
	// A busy gateway loses probes of any size, so the difference has to show once more.
	if passes(once, mtu) {
		return mtu
	}
	if !passes(quick, passing) {
		return 0
	}
	if passing > ethernetMTU && passing <= ethernetMTU+ether.VLANTagLen { // ports leave room for a VLAN tag
		return ethernetMTU
	}
	return passing
}

// sizeHistory holds the largest packets that a subnet's peer has answered.
type sizeHistory struct {
	// peer is the zero Addr if the sizes come from before the daemon's start.
	peer netip.Addr
	// byPing is apart, because a router may take a long ARP request and drop an IP packet of that size.
	byPing, byAnyProbe int
}

// before returns the largest size that has passed, among the results that can be compared with an examination.
func (h sizeHistory) before(e examination) int {
	switch {
	case h.peer.IsValid() && h.peer != e.Peer:
		return 0
	case e.byPing:
		return h.byPing
	}
	return h.byAnyProbe
}

// add notes an examination in which packets of full size have passed. Smaller results differ by a few bytes with the kind of probe.
func (h *sizeHistory) add(e examination) {
	if e.Passes == 0 || e.Passes < e.MTU {
		return
	}
	if h.peer != e.Peer {
		*h = sizeHistory{peer: e.Peer}
	}
	h.byAnyProbe = max(h.byAnyProbe, e.Passes)
	if e.byPing {
		h.byPing = max(h.byPing, e.Passes)
	}
}
