// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// slowestOffer allows for the three seconds for which dnsmasq pings an address.
const slowestOffer = 3500 * time.Millisecond

// ServerAnswer is a DHCP server's OFFER or NAK to a client that only looks for servers.
type ServerAnswer struct {
	Server netip.Addr
	// Offer is the address that the server offers, with the prefix length of its subnet. It is the zero Prefix if the
	// server has only sent a NAK.
	Offer netip.Prefix
	// Gateway is the next hop of the offer's default route, as in Lease.
	Gateway netip.Addr
	// MTU is the offer's interface MTU (option 26), or 0 if it has none.
	MTU int
	// SenderMAC is the MAC address from which the offer has come: that of the server, or of its relay. It is "" without an offer.
	SenderMAC string
}

// Survey finds the DHCP servers on a link, and returns them ordered by address. It takes no lease. It sends a DISCOVER,
// to which servers reply with an OFFER. It also requests an address of another network, because even a server that has
// no address left replies to that with a NAK (RFC 2131, 4.3.2). After the first OFFER, Survey waits three and a half
// seconds for servers that ping an address before they offer it. It also returns when ctx ends, which is not an error.
func Survey(ctx context.Context, link *Link, client net.HardwareAddr) ([]ServerAnswer, error) {
	return ListServersForClient(ctx, link, Config{HardwareAddr: client})
}

// ListServersForClient lists the DHCP servers that answer the given client, without taking a lease. Unlike Survey, it
// can send the client's own ClientID and RequestedAddr.
func ListServersForClient(ctx context.Context, link *Link, client Config) ([]ServerAnswer, error) {
	if err := link.raw().AwaitCarrier(ctx); err != nil {
		return nil, fmt.Errorf("wait for carrier on %s: %w", link.raw().Name(), err)
	}
	return listServers(ctx, link.raw(), client)
}

func listServers(ctx context.Context, c conn, client Config) ([]ServerAnswer, error) {
	s := newServerProbe(c, client)
	s.discover = s.discover.observedBy(ctx)
	answers := map[netip.Addr]ServerAnswer{}
	hasOffered := func(frame []byte) bool {
		answer, ok := s.parseAnswer(frame)
		if ok && !answers[answer.Server].Offer.IsValid() {
			answers[answer.Server] = answer
		}
		return answer.Offer.IsValid()
	}
	listen := func(frame []byte) bool {
		hasOffered(frame)
		return false
	}
	asking, stopAsking := context.WithCancel(ctx)
	defer stopAsking()
	// The REQUEST also goes ahead of the DISCOVER, because dnsmasq answers nothing while it pings an address.
	var ahead rawlink.Retransmitter
	_ = ahead.Transmit(ctx, c, rawlink.BestEffortSender(c, s.requestFrame), 0, listen) // An error would recur with the next frame.
	err := retransmitUntilDone(asking, c, [][]byte{s.discoverFrame, s.requestFrame}, func(frame []byte) {
		if hasOffered(frame) {
			stopAsking()
		}
	})
	if err != nil {
		return nil, err
	}
	_ = rawlink.Await(ctx, c, slowestOffer, listen) // Whatever ends this wait, the answers so far are the result.
	return slices.SortedFunc(maps.Values(answers), func(a, b ServerAnswer) int { return a.Server.Compare(b.Server) }), nil
}

// serverProbe makes servers answer without taking a lease. It holds a DISCOVER, and a REQUEST that servers must reject.
type serverProbe struct {
	discover, request           query4
	discoverFrame, requestFrame []byte
}

func newServerProbe(c conn, client Config) serverProbe {
	x := newExchange(c, client)
	s := serverProbe{
		discover: query4{client: x.cfg, xid: x.xid, sent: time.Now()},
		request:  query4{client: x.cfg, isRequest: true, sent: time.Now()},
	}
	binary.NativeEndian.PutUint32(s.request.xid[:], rand.Uint32())
	frameOf := func(m *dhcpv4.DHCPv4) []byte {
		m.SetBroadcast()
		return ether.UDPFrame(client.HardwareAddr, ether.Broadcast(), netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort), serverBroadcastAddr(), dhcpwire.Encode(m))
	}
	request := x.newMessage(dhcpv4.MessageTypeRequest)
	request.TransactionID = s.request.xid
	request.Options[dhcpv4.OptionRequestedIPAddress.Code()] = []byte{192, 0, 2, 1} // reserved for documentation (RFC 5737)
	discover := x.newMessage(dhcpv4.MessageTypeDiscover)
	if client.RequestedAddr.Is4() {
		discover.Options[dhcpv4.OptionRequestedIPAddress.Code()] = client.RequestedAddr.AsSlice()
	}
	s.discoverFrame, s.requestFrame = frameOf(discover), frameOf(request)
	return s
}

// parseAnswer returns the OFFER or the NAK in a frame, and false if there is neither.
func (s serverProbe) parseAnswer(frame []byte) (ServerAnswer, bool) {
	if lease, err := s.discover.parseReply(frame); err == nil {
		return ServerAnswer{Server: lease.Server, Offer: lease.Addr, Gateway: lease.Gateway, MTU: lease.MTU, SenderMAC: lease.ServerHW.String()}, true
	}
	_, err := s.request.parseReply(frame)
	if nak, ok := errors.AsType[*rejectionError](err); ok {
		return ServerAnswer{Server: nak.server}, true
	}
	return ServerAnswer{}, false
}

// retransmitUntilDone sends frames in turn until ctx ends, which is not an error. It passes each frame that arrives
// meanwhile to listen.
func retransmitUntilDone(ctx context.Context, c conn, frames [][]byte, listen func(frame []byte)) error {
	var all rawlink.Retransmitter
	for try := 0; ctx.Err() == nil; try++ {
		send := rawlink.BestEffortSender(c, frames[all.Sent()%len(frames)])
		wait := retransmitDelay(4*firstWait, try/len(frames)) / time.Duration(len(frames))
		err := all.Transmit(ctx, c, send, wait, func(frame []byte) bool {
			listen(frame)
			return false
		})
		if !errors.Is(err, rawlink.ErrNoAnswer) && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
