// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// Patience says how often a probe is sent, and how long each reply may take.
type Patience struct {
	Tries int
	Wait  time.Duration
}

// forRouters allows for the 3.5 seconds that a router may wait with its advertisement (RFC 4861, 6.2.6).
var forRouters = Patience{Tries: 2, Wait: 2 * time.Second}

// Neighbor is a host on the segment. MAC is nil until it has replied.
type Neighbor struct {
	Addr netip.Addr
	MAC  net.HardwareAddr
}

// Sender sends probes through a workload's port. After its first error it sends nothing more, and no probe is answered.
type Sender struct {
	// PortMTU is the MTU of the workload's interface.
	PortMTU int

	link   *rawlink.Link
	mac    net.HardwareAddr
	source netip.Addr
	// listenToWorkload opens the node's end of the port. Only WithSender sets it.
	listenToWorkload func(rawlink.Options) (links.Conn, error)
	// pairing is nil if the workload needs no confirmation.
	pairing *pairing
	// isUnpaced says that only the frame budget limits the probes, until one is lost.
	isUnpaced bool
	err       error
}

// WithSender calls test with a Sender for an address of a workload. If it returns an error, the probes' results say nothing
// about the site.
func (p *Prober) WithSender(a state.Attachment, source netip.Prefix, test func(*Sender)) error {
	link, mtu, err := p.links.AsWorkload(a, rawlink.Options{Filter: replyFilter()})
	if err != nil {
		return err
	}
	defer link.Close()
	s := &Sender{PortMTU: mtu, link: link, mac: a.HardwareAddr(), source: source.Addr()}
	s.listenToWorkload = func(opts rawlink.Options) (links.Conn, error) { return p.links.ToGuest(a.HostIfName, opts) }
	if NeedsConfirmation(a) {
		s.pairing, err = p.openPairing(a, s.mac, source)
		if err != nil {
			return err
		}
		defer s.pairing.link.Close()
	}
	test(s)
	return s.err
}

// ask sends a request until a reply comes, and reports whether one has.
func (s *Sender) ask(ctx context.Context, p Patience, request []byte, isReply func(frame []byte) bool) bool {
	for try := 0; try < p.Tries && s.err == nil; try++ {
		s.err = s.send(ctx, request)
		if s.err != nil {
			return false
		}
		err := rawlink.Await(ctx, s.link, p.Wait, isReply)
		if !errors.Is(err, rawlink.ErrNoAnswer) {
			s.err = err
			return err == nil
		}
		s.isUnpaced = false
	}
	return false
}

func (s *Sender) send(ctx context.Context, frame []byte) error {
	if err := s.awaitTurn(ctx); err != nil {
		return err
	}
	return s.link.Send(frame)
}

// awaitTurn returns nil when a frame may be sent in the workload's name.
func (s *Sender) awaitTurn(ctx context.Context) error {
	if s.isUnpaced {
		return framebudget.Wait(ctx)
	}
	if s.pairing == nil {
		return framebudget.WaitToProbe(ctx, 1)
	}
	if err := framebudget.WaitToProbe(ctx, 2); err != nil { // The workload's confirmation goes to the site too.
		return err
	}
	return s.pairing.confirm(ctx)
}

// Resolve asks for the MAC address of a host, or for any IPv6 router. Policies never drop that.
func (s *Sender) Resolve(ctx context.Context, p Patience, addr netip.Addr) (found Neighbor, ok bool) {
	if addr == netip.IPv6LinkLocalAllRouters() {
		found, ok = s.solicitRouter(ctx)
		if !ok {
			return Neighbor{}, false
		}
		addr = found.Addr // the advertisement may have been multicast
	}
	query := neigh.Query{SenderMAC: s.mac, SenderIP: s.source, Target: addr}
	ok = s.ask(ctx, p, query.RequestFrame(), query.HandleFrame)
	return Neighbor{addr, query.TargetMAC}, ok
}

// solicitRouter returns the first router that advertises. One that replies by unicast may first resolve the solicitation's
// link-local source, which is on no interface of the node, and which a guest with stable privacy addresses lacks too.
//
// A workload that has the address must answer for itself: if it is a router, the node's answer would tell the asker that it is
// none (RFC 4861, 7.2.5). So in a workload's name, the node answers only a host that has had to ask again.
func (s *Sender) solicitRouter(ctx context.Context) (router Neighbor, ok bool) {
	own := ether.LinkLocal(s.mac)
	isWorkload := s.listenToWorkload != nil
	var lastAsker netip.Addr
	ok = s.ask(ctx, forRouters, ether.RouterSolicitationFrame(s.mac, own), func(frame []byte) (isReply bool) {
		kind, target, asker, _, isNeighbor := ether.ParseNeighbor(frame)
		isAskedFor := isNeighbor && kind == ether.NeighborSolicitation && target == own
		switch {
		case !isAskedFor:
		case !isWorkload, asker == lastAsker && ether.Destination6(frame).IsMulticast():
			neigh.AnswerSolicitation(ctx, s.link, s.mac, frame)
		default:
			lastAsker = asker
		}
		router.Addr, router.MAC, isReply = ether.ParseRouterAdvertisement(frame)
		return isReply
	})
	return router, ok
}

// Poll reports whether a host answers a unicast request, which the leaves of a fabric leave to the host.
func (s *Sender) Poll(ctx context.Context, p Patience, host Neighbor) bool {
	query := neigh.Query{SenderMAC: s.mac, SenderIP: s.source, Target: host.Addr, To: host.MAC}
	return s.ask(ctx, p, query.RequestFrame(), query.HandleFrame)
}

// Ping reports whether a packet of a size gets to a destination through hop, and back.
func (s *Sender) Ping(ctx context.Context, p Patience, hop Neighbor, destination netip.Addr, size int) bool {
	token := rand.Uint32()
	request := echoRequest(s.mac, hop.MAC, s.source, destination, token, size)
	return s.ask(ctx, p, request, func(frame []byte) bool { return isEchoReply(frame, token) })
}

// SendLongARP stands in for Ping where a policy or the gateway drops ICMP. The reply is short, so it tests only the way out.
func (s *Sender) SendLongARP(ctx context.Context, p Patience, hop Neighbor, size int) bool {
	query := neigh.Query{SenderMAC: s.mac, SenderIP: s.source, Target: hop.Addr}
	return s.ask(ctx, p, padded(query.RequestFrame(), hop.MAC, size), query.HandleFrame)
}

// DiscardLateReplies keeps the next ARP request from taking an earlier one's reply, which doesn't say what it answers. A switch and
// a host may both reply. An error here shows again in the next step.
func (s *Sender) DiscardLateReplies(ctx context.Context) {
	_ = rawlink.Await(ctx, s.link, lateReplyWait, func([]byte) bool { return false })
}

// ConfirmByLongARP is SendLongARP for a result that no other probe will check. A reply doesn't say what it answers, so the
// request is repeated if the workload itself has asked for the host meanwhile.
func (s *Sender) ConfirmByLongARP(ctx context.Context, p Patience, hop Neighbor, size int) bool {
	const readTime = 10 * time.Millisecond
	ownRequests, err := s.listenToWorkload(rawlink.Options{Filter: shortARPFilter(hop.Addr)})
	if err != nil {
		s.err = err
		return false
	}
	defer ownRequests.Close()
	if !s.SendLongARP(ctx, p, hop, size) {
		return false
	}
	hasAsked := rawlink.Await(ctx, ownRequests, readTime, func([]byte) bool { return true }) == nil
	if !hasAsked {
		return true
	}
	s.DiscardLateReplies(ctx)
	return s.SendLongARP(ctx, p, hop, size)
}

// shortARPFilter passes the ARP requests of ordinary length for an IPv4 address.
func shortARPFilter(target netip.Addr) []bpf.Instruction {
	const longest = 128
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeARP, SkipTrue: 7},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 2}, // the operation
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.ARPOpReply, SkipTrue: 5},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 24, Size: 4}, // the target's address
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(target.AsSlice()), SkipTrue: 3},
		bpf.LoadExtension{Num: bpf.ExtLen},
		bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: longest, SkipTrue: 1},
		bpf.RetConstant{Val: longest},
		bpf.RetConstant{},
	}
}
