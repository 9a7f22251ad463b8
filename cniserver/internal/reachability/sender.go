// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// patience says how often a probe is sent, and how long each reply may take.
type patience struct {
	tries int
	wait  time.Duration
}

var (
	// once is for the probe of a segment on which nothing is expected to have changed.
	once = patience{1, time.Second}
	// thorough is for a probe whose loss is evidence of a fault.
	thorough = patience{3, 600 * time.Millisecond}
	// comparing is for the many probes that narrow down a cause.
	comparing = patience{2, 800 * time.Millisecond}
	// quick is for a host that has just replied to another probe.
	quick = patience{2, 200 * time.Millisecond}
	// forRouters allows for the 3.5 seconds that a router may wait with its advertisement (RFC 4861, 6.2.6).
	forRouters = patience{2, 2 * time.Second}
)

// sender sends probes through a workload's port. After its first error it sends nothing more, and no probe is answered.
type sender struct {
	workload
	link *rawlink.Link
	// guest leads to the guest of a VM, and is nil for a pod.
	guest *presence
	err   error
}

// neighbor is a host that has replied.
type neighbor struct {
	addr netip.Addr
	mac  net.HardwareAddr
}

// withSender calls probe with a sender. If it returns an error, the probes' results say nothing about the site.
func (m *Monitor) withSender(w workload, probe func(*sender)) error {
	link, mtu, err := m.cfg.Links.AsWorkload(w.Attachment, rawlink.Options{Filter: replyFilter()})
	if err != nil {
		return err
	}
	defer link.Close()
	s := &sender{workload: w, link: link}
	s.mtu = min(s.mtu, mtu)
	if w.IsVM() {
		s.guest, err = m.openPresence(w)
		if err != nil {
			return err
		}
		defer s.guest.link.Close()
	}
	probe(s)
	return s.err
}

// ask sends a request until a reply comes, and reports whether one has.
func (s *sender) ask(ctx context.Context, p patience, request []byte, isReply func(frame []byte) bool) bool {
	for try := 0; try < p.tries && s.err == nil; try++ {
		s.err = s.send(ctx, request, try)
		if s.err != nil {
			return false
		}
		err := rawlink.Await(ctx, s.link, p.wait, isReply)
		if !errors.Is(err, rawlink.ErrNoAnswer) {
			s.err = err
			return err == nil
		}
	}
	return false
}

// send sends a frame, unless the guest doesn't run here at this moment.
func (s *sender) send(ctx context.Context, frame []byte, try int) error {
	if err := awaitTurn(ctx, try); err != nil {
		return err
	}
	if s.guest == nil {
		return s.link.Send(frame)
	}
	if err := s.guest.check(ctx); err != nil {
		return err
	}
	return s.link.Send(frame)
}

// awaitTurn charges a probe to the frame budget, as a retransmission unless it is the first try.
func awaitTurn(ctx context.Context, try int) error {
	if try > 0 {
		ctx = framebudget.Repeated(ctx)
	}
	return framebudget.Wait(ctx)
}

// resolve asks for the MAC address of a host, or for any IPv6 router. Policies never drop that.
func (s *sender) resolve(ctx context.Context, p patience, addr netip.Addr) (found neighbor, ok bool) {
	own := s.HardwareAddr()
	if addr == netip.IPv6LinkLocalAllRouters() {
		ok = s.ask(ctx, forRouters, ether.RouterSolicitationFrame(own, ether.LinkLocal(own)), func(frame []byte) (isReply bool) {
			found.addr, found.mac, isReply = ether.ParseRouterAdvertisement(frame)
			return isReply
		})
		if !ok {
			return neighbor{}, false
		}
		addr = found.addr // the advertisement may have been multicast
	}
	query := neigh.Query{SenderMAC: own, SenderIP: s.source, Target: addr}
	ok = s.ask(ctx, p, query.RequestFrame(), query.HandleFrame)
	return neighbor{addr, query.TargetMAC}, ok
}

// reachesSite reports whether the site answers a small probe. hop is the next hop, if that has replied.
func (s *sender) reachesSite(ctx context.Context, p patience) (hop neighbor, ok bool) {
	hop, ok = s.resolve(ctx, p, s.nextHop)
	if ok && s.Segment().IsRouted() {
		ok = s.ping(ctx, p, hop, smallPacket)
	}
	return hop, ok
}

// ping reports whether a packet of a size gets to the site through hop, and back.
func (s *sender) ping(ctx context.Context, p patience, hop neighbor, size int) bool {
	destination := hop.addr
	if s.Segment().IsRouted() {
		destination = s.RelayNextHop
	}
	token := rand.Uint32()
	request := echoRequest(s.HardwareAddr(), hop.mac, s.source, destination, token, size)
	return s.ask(ctx, p, request, func(frame []byte) bool { return isEchoReply(frame, token) })
}

// sendLongARP stands in for ping where a policy or the gateway drops ICMP. The reply is short, so it tests only the way out.
func (s *sender) sendLongARP(ctx context.Context, p patience, hop neighbor, size int) bool {
	query := neigh.Query{SenderMAC: s.HardwareAddr(), SenderIP: s.source, Target: hop.addr}
	return s.ask(ctx, p, padded(query.RequestFrame(), hop.mac, size), query.HandleFrame)
}

// measureSize returns the largest packet that passes, or 0 if no probe works, and whether that was tested in both directions.
func (s *sender) measureSize(ctx context.Context, hop neighbor, likely int) (size int, byPing bool) {
	size = largestPassing(s.mtu, likely, func(p patience, size int) bool { return s.ping(ctx, p, hop, size) })
	if size > 0 || s.source.Is6() || s.Segment().IsRouted() {
		return size, size > 0
	}
	return largestPassing(s.mtu, likely, func(p patience, size int) bool { return s.sendLongARP(ctx, p, hop, size) }), false
}
