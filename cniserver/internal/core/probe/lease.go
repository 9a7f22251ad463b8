// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// These questions are about an address that a workload may not use, such as that of an ended lease. They come from the node's own port.

const (
	serverTries = 2
	serverWait  = 750 * time.Millisecond
)

// AskForRival asks whether another host answers for the address of a guest or station with the MAC address owner. A port that is
// pinned to the address may drop probes. Without port security the guest may answer from any MAC address, so the probes then go
// through its port, where it doesn't hear them.
func (p *Prober) AskForRival(ctx context.Context, a state.Attachment, owner net.HardwareAddr, addr netip.Addr) Presence {
	if a.MayLackPortSecurity() {
		return p.AskNetwork(ctx, NetworkQuestion{NIC: a, Addr: addr})
	}
	return p.askFromNodePort(a.WithFrameBudget(ctx), a.Segment(), podif.HostMAC(a.ContainerID, a.IfName), neigh.Probe{Addr: addr, Owner: owner}, neigh.Adoption)
}

// AskForRivalOnUplinks is AskForRival for a leased address, whose client must not hear the probes: see unicastFirstConn. It asks on the
// uplinks, and so finds only hosts outside the node.
func (p *Prober) AskForRivalOnUplinks(ctx context.Context, a state.Attachment, owner net.HardwareAddr, addr netip.Addr) Presence {
	switch {
	case a.MayLackPortSecurity():
		return p.AskForRival(ctx, a, owner, addr)
	case !a.Segment().HasOutsideHosts():
		return Presence{Answer: No}
	}
	ctx = a.WithFrameBudget(ctx)
	var host net.HardwareAddr
	err := p.WithCapture(ctx, a.Segment(), []netip.Addr{addr}, func(c *Capture) { host = c.findRival(ctx, owner, addr) })
	if errors.Is(err, errNoTap) {
		once := neigh.Adoption
		once.Tries = 1
		return p.askFromNodePort(ctx, a.Segment(), podif.HostMAC(a.ContainerID, a.IfName), neigh.Probe{Addr: addr, Owner: owner}, once)
	}
	return presenceOf(host, err)
}

// findRival sends only one broadcast probe, since that may come back through another uplink. A host has to answer a unicast too,
// because a switch may answer for one that is gone.
func (c *Capture) findRival(ctx context.Context, owner net.HardwareAddr, addr netip.Addr) net.HardwareAddr {
	const answerTime, maxRivals = 400 * time.Millisecond, 3
	send := func(sender netip.Addr, to net.HardwareAddr) {
		if awaitRetransmission(ctx) == nil {
			c.write(c.AsUplink, sender, Neighbor{Addr: addr, MAC: to}, 0)
		}
	}
	send(netip.IPv4Unspecified(), nil)
	send(lookupSender(), nil)
	if backoff.Sleep(ctx, answerTime) != nil {
		return nil
	}
	others := c.repliers(c.AsUplink, addr, 0, func(reply ARP) bool { return reply.SenderMAC != owner.String() })
	slices.Sort(others)
	others = slices.Compact(others)
	for _, other := range others[:min(len(others), maxRivals)] {
		mac, _ := net.ParseMAC(other) // parseARP has formatted it.
		if bytes.Equal(mac, c.poll(ctx, lookupPatience, c.AsUplink, addr, func() { send(netip.IPv4Unspecified(), mac) })) {
			return mac
		}
	}
	return nil
}

// AskSegment asks from the MAC address sender whether any host answers for an address.
func (p *Prober) AskSegment(ctx context.Context, on state.Segment, sender net.HardwareAddr, addr netip.Addr) Presence {
	return p.askFromNodePort(framebudget.For(ctx, on.Label(), ""), on, sender, neigh.Probe{Addr: addr, Owner: sender}, neigh.Adoption)
}

func (p *Prober) askFromNodePort(ctx context.Context, on state.Segment, sender net.HardwareAddr, about neigh.Probe, policy neigh.Policy) Presence {
	about.LookUp = p.LookupOn(on)
	var host net.HardwareAddr
	err := p.links.NodeAccessTo(on).WithLink(ctx, sender, func(link *dhcp.Link) (err error) {
		host, err = DetectConflict(ctx, (*rawlink.Link)(link), about, policy)
		return err
	})
	return presenceOf(host, err)
}

// AskServer asks whether a DHCP server answers anybody. It requests an address that no host can have, and awaits the NAK. Kea sends
// none for an address outside its pools, but answers an INFORM from its own link.
// A DISCOVER would make the server ping a free address, and abandon it if a guest still uses it.
//
// After the reply, it repeats the question so many times without retransmissions, and returns Unknown if one gets no reply. The
// repetitions use the same port, because a busy Open vSwitch can lose the first frames of a new one.
func (p *Prober) AskServer(ctx context.Context, a state.Attachment, server netip.Addr, repetitions int) Answer {
	if !server.Is4() {
		return Unknown
	}
	_, answer := p.askServers(ctx, a, server, repetitions)
	return answer
}

// FindServer is like AskServer for a node that knows no server, and returns the first that answers. A server that is not
// authoritative for the subnet may stay silent (RFC 2131, 4.3.2).
func (p *Prober) FindServer(ctx context.Context, a state.Attachment) (netip.Addr, Answer) {
	return p.askServers(ctx, a, netip.Addr{}, 0)
}

var errLostReply = errors.New("the server has answered only some of the requests")

// askServers asks one server, or all of them if wanted is the zero Addr.
func (p *Prober) askServers(ctx context.Context, a state.Attachment, wanted netip.Addr, repetitions int) (server netip.Addr, answer Answer) {
	ctx = a.WithFrameBudget(ctx)
	err := p.withNodePort(ctx, a, func(link *rawlink.Link) (err error) {
		server, err = provokeReply(ctx, link, wanted)
		for i := 0; i < repetitions && err == nil; i++ {
			_, err = provokeReply(framebudget.Once(ctx), link, wanted)
			if err != nil {
				return errLostReply
			}
		}
		return err
	})
	switch {
	case err == nil:
		return server, Yes
	case errors.Is(err, rawlink.ErrNoAnswer):
		return netip.Addr{}, No
	}
	return netip.Addr{}, Unknown
}

func provokeReply(ctx context.Context, link *rawlink.Link, wanted netip.Addr) (server netip.Addr, err error) {
	dummy := OffLinkSender().AsSlice()
	request := []dhcpv4.Modifier{
		dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest),
		dhcpv4.WithOption(dhcpv4.OptRequestedIPAddress(dummy)),
		dhcpv4.WithBroadcast(true),
	}
	if wanted.IsValid() {
		request = append(request, dhcpv4.WithOption(dhcpv4.OptServerIdentifier(wanted.AsSlice())))
	}
	inform := []dhcpv4.Modifier{dhcpv4.WithMessageType(dhcpv4.MessageTypeInform), dhcpv4.WithClientIP(dummy)}
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	to := netip.AddrPortFrom(netip.AddrFrom4([4]byte{255, 255, 255, 255}), dhcpv4.ServerPort)
	id, err := dhcpv4.GenerateTransactionID() // Both messages have it, so that a late reply to the first still counts.
	if err != nil {
		return server, err
	}
	for _, fields := range [][]dhcpv4.Modifier{request, inform} {
		m, err := dhcpv4.New(append(fields, dhcpv4.WithHwAddr(link.HardwareAddr()), dhcpv4.WithTransactionID(id))...)
		if err != nil {
			return server, err
		}
		send := rawlink.BestEffortSender(link, ether.UDPFrame(link.HardwareAddr(), ether.Broadcast(), from, to, m.ToBytes()))
		isAnswer := func(frame []byte) bool {
			server = senderOfReply(m, frame)
			return server.IsValid() && (server == wanted || !wanted.IsValid())
		}
		var tries rawlink.Retransmitter
		for range serverTries {
			err := tries.Transmit(ctx, link, send, serverWait, isAnswer)
			if !errors.Is(err, rawlink.ErrNoAnswer) {
				return server, err
			}
			if framebudget.From(ctx).SendsOnce() {
				break
			}
		}
	}
	return server, rawlink.ErrNoAnswer
}

// senderOfReply returns the server identifier in a frame, or the zero Addr if the frame is no reply to the request.
func senderOfReply(request *dhcpv4.DHCPv4, frame []byte) netip.Addr {
	d, ok := ether.ParseDatagram(frame)
	if !ok || d.From != dhcpv4.ServerPort || d.To != dhcpv4.ClientPort {
		return netip.Addr{}
	}
	reply, err := dhcp.Decode(d.Payload)
	if err != nil || reply.TransactionID != request.TransactionID {
		return netip.Addr{}
	}
	sender, _ := dhcp.ServerID(reply)
	return sender
}

func (p *Prober) withNodePort(ctx context.Context, a state.Attachment, ask func(*rawlink.Link) error) error {
	return p.links.NodeAccessTo(a.Segment()).WithLink(ctx, podif.HostMAC(a.ContainerID, a.IfName), func(link *dhcp.Link) error {
		return ask((*rawlink.Link)(link))
	})
}

// IsUsedOutside reports whether another host answers for an address that the node has leased for a VM. It asks from the node's
// own port, and only on a segment with hosts that the controller doesn't know. A switch's answer from an old entry doesn't count.
func (p *Prober) IsUsedOutside(ctx context.Context, a state.Attachment, lease dhcp.Lease) (isUsed bool) {
	if a.Segment().IsRouted() {
		return false
	}
	ctx = a.WithFrameBudget(ctx)
	about := neigh.Probe{Addr: lease.Addr.Addr(), Owner: a.HardwareAddr(), NextHop: lease.NextHop(), IsPortNew: true}
	// A probe that can't be sent counts as unanswered.
	_ = p.withNodePort(ctx, a, func(link *rawlink.Link) error {
		host, err := DetectConflict(ctx, link, about, neigh.GuestCheck)
		isUsed = host != nil
		return err
	})
	return isUsed
}
