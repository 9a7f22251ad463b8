// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpnak"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// Path says how requests get to a guest, and its replies back.
type Path struct {
	// Interface is the node's end of the guest's port. ReplyInterface is set if the replies arrive on another one.
	Interface, ReplyInterface string
	// SenderIP and SenderMAC are optional. By default, the requests are probes from the interface's MAC address.
	SenderIP  netip.Addr
	SenderMAC net.HardwareAddr
	// clientOf is like state.Attachment.DHCPClientOf, or nil.
	clientOf func(netip.Addr) (net.HardwareAddr, bool)
}

// To returns the direct path to an attachment's guest.
func To(a state.Attachment) Path { return Path{Interface: a.HostIfName, clientOf: a.DHCPClientOf} }

// ByUnicastTo is like To, but the request for each of some addresses goes only to the MAC address that has it.
func ByUnicastTo(a state.Attachment, addrs portaddr.List) Path {
	return Path{Interface: a.HostIfName, clientOf: func(addr netip.Addr) (net.HardwareAddr, bool) {
		for _, listed := range addrs {
			if mac, err := net.ParseMAC(listed.MAC); err == nil && listed.Addr() == addr {
				return mac, true
			}
		}
		return nil, false
	}}
}

// GuestQuestion asks whether a guest still has some addresses. They and KnownAddrs must be of one family.
type GuestQuestion struct {
	Path  Path
	Addrs []netip.Addr
	// KnownAddrs are addresses that the guest is known to have. A reply for one of them, or of Addrs, shows that the guest runs.
	KnownAddrs []netip.Addr
	// KnownInterface is set if KnownAddrs are on another NIC of the guest.
	KnownInterface string
	// Runs says that the guest has just sent a frame, and so KnownAddrs need not reply.
	Runs   bool
	Policy neigh.Policy
}

// Answers holds the answer for each address. That for a missing address is Unknown.
type Answers map[netip.Addr]Answer

func (a Answers) set(addrs []netip.Addr, answer Answer) {
	for _, addr := range addrs {
		a[addr] = answer
	}
}

// AskGuest answers No for the addresses for which a guest is silent in each round, while a known address replies after each.
// After an error, all answers are Unknown.
func (p *Prober) AskGuest(ctx context.Context, q GuestQuestion) (Answers, error) {
	if q.canAskInOrder() {
		return p.askInOrder(ctx, q)
	}
	answers := Answers{}
	silent := q.Addrs
	known := q.KnownAddrs
	knownPath := Path{Interface: q.Path.Interface, clientOf: q.Path.clientOf}
	if q.KnownInterface != "" {
		knownPath = Path{Interface: q.KnownInterface}
	}
	for range q.Policy.Rounds {
		replied, err := p.findReplying(ctx, q.Path, silent, q.Policy)
		if err != nil {
			return nil, err
		}
		answers.set(replied, Yes)
		silent = without(silent, replied)
		if q.Runs || len(silent) == 0 {
			continue
		}
		if len(replied) > 0 {
			known = replied
			knownPath = q.Path
		}
		known, err = p.findReplying(ctx, knownPath, known, q.Policy)
		if err != nil {
			return nil, err
		}
		if len(known) == 0 {
			return answers, nil
		}
	}
	answers.set(silent, No)
	return answers, nil
}

// GuestReplies is AskGuest for a caller that acts only on a Yes.
func (p *Prober) GuestReplies(ctx context.Context, path Path, addr netip.Addr, policy neigh.Policy) bool {
	answers, err := p.AskGuest(ctx, GuestQuestion{Path: path, Addrs: []netip.Addr{addr}, Policy: policy})
	return err == nil && answers[addr] == Yes
}

// findReplying runs one round, and returns the addresses for which the guest replies.
func (p *Prober) findReplying(ctx context.Context, path Path, addrs []netip.Addr, policy neigh.Policy) ([]netip.Addr, error) {
	if len(addrs) == 0 {
		return nil, nil
	}
	var silent []netip.Addr
	err := p.withGuest(path, func(c rawlink.Conn, sender net.HardwareAddr) (err error) {
		silent, err = neigh.FindSilent(ctx, c, sender, path.SenderIP, addrs, policy)
		return cmp.Or(err, ctx.Err())
	})
	if err != nil {
		return nil, err
	}
	return without(addrs, silent), nil
}

func (q GuestQuestion) canAskInOrder() bool {
	return q.Policy.InOrder && len(q.Addrs) == 1 && q.Addrs[0].Is4() && len(q.KnownAddrs) > 0 && q.KnownInterface == ""
}

// askInOrder asks for the known addresses right after the address, so that no pause can come between the two.
func (p *Prober) askInOrder(ctx context.Context, q GuestQuestion) (Answers, error) {
	var first netip.Addr
	err := p.withGuest(q.Path, func(c rawlink.Conn, sender net.HardwareAddr) (err error) {
		first, err = neigh.ProbeInOrder(ctx, c, sender, slices.Concat(q.Addrs, q.KnownAddrs), q.Policy)
		return cmp.Or(err, ctx.Err())
	})
	addr := q.Addrs[0]
	switch {
	case err != nil:
		return nil, err
	case first == addr:
		return Answers{addr: Yes}, nil
	case first.IsValid(), q.Runs:
		return Answers{addr: No}, nil
	}
	return Answers{addr: Unknown}, nil
}

func without(addrs, others []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return slices.Contains(others, addr) })
}

// SendNAK sends a NAK to a guest.
func (p *Prober) SendNAK(path Path, nak dhcpnak.NAK) error {
	return p.withGuest(path, func(c rawlink.Conn, _ net.HardwareAddr) error { return nak.Send(c.Send) })
}
