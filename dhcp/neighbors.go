// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// The functions in this file are ARP and neighbor discovery, not DHCP. They forward to package internal/net/neigh, which
// programs outside this module can't import.

// ErrSilent reports that a neighbor does not answer ARP, whatever the sender address of the request.
var ErrSilent = neigh.ErrSilent

// Probe returns the hardware address of another host that uses an IPv4 or IPv6 address, or nil if none answers. It
// sends probes from the hardware address sender, which don't claim the address. That takes up to a second.
func Probe(ctx context.Context, link *Link, sender net.HardwareAddr, addr netip.Addr) (net.HardwareAddr, error) {
	return neigh.DetectConflict(ctx, link.raw(), neigh.Probe{Addr: addr, Sender: sender}, neigh.SingleRound)
}

// Resolve returns the hardware address of a neighbor. It sends ARP requests from the hardware address sender, but
// without an IP address, so that they change no ARP cache (RFC 5227). The error is ErrSilent if there is no answer.
func Resolve(ctx context.Context, link *Link, sender net.HardwareAddr, target netip.Addr) (net.HardwareAddr, error) {
	return neigh.Resolve(ctx, link.raw(), sender, target)
}

// Reach waits until the network, such as OVN's port security, lets a client send from its leased address. It sends ARP
// requests from the leased address until the next hop to the DHCP server answers, and returns the next hop's addresses.
// If ctx ends first, the error is ctx's.
// The error is ErrSilent if the next hop doesn't answer a request without a sender address either, since its silence
// then says nothing about the lease. For an IPv6 address, Reach uses neighbor discovery and the lease's Gateway.
func Reach(ctx context.Context, link *Link, lease Lease) (hop netip.Addr, hw net.HardwareAddr, err error) {
	return reachNextHop(ctx, link.raw(), link.HardwareAddr(), lease)
}

func reachNextHop(ctx context.Context, c conn, sender net.HardwareAddr, lease Lease) (hop netip.Addr, hw net.HardwareAddr, err error) {
	hop = lease.NextHop()
	if !nextHopByRoutes(lease).IsValid() {
		return hop, nil, fmt.Errorf("%w: no gateway or DHCP server is known on the subnet", ErrSilent)
	}
	hw, err = neigh.AwaitNextHopReply(ctx, c, sender, lease.Addr.Addr(), hop)
	return hop, hw, err
}

// Announce makes the switches of a network learn that the client of a lease is now behind link, even if link's
// interface has another hardware address. It sends ARP requests from the client's hardware address until the next hop
// to the DHCP server answers. From then on, frames to the client arrive here. own is the client's IP address, or
// 0.0.0.0 to change no ARP cache (RFC 5227). If ctx ends first, the error is ctx's.
func Announce(ctx context.Context, link *Link, lease Lease, own netip.Addr) error {
	target := lease.NextHop()
	if !target.IsValid() {
		target = lease.Addr.Addr() // no host answers this request, but all switches see it
	}
	return neigh.Announce(ctx, link.raw(), lease.HardwareAddr, own, target)
}

// Announce6 is Announce for a network without IPv4. It sends router solicitations, from the link-local address that
// is derived from the client's hardware address.
func Announce6(ctx context.Context, link *Link, client net.HardwareAddr) error {
	return neigh.AnnounceToRouters(ctx, link.raw(), client)
}

// Solicit asks whether an IPv6 address is free (RFC 4862, 5.4.2), from the hardware
// address sender and without an IPv6 address. It does not wait for an answer.
func Solicit(link *Link, sender net.HardwareAddr, target netip.Addr) error {
	return neigh.SendDADProbe(link.raw(), sender, target)
}

// SolicitRouters asks the routers on a link to advertise. It does not wait for an answer. A frame that can't be sent
// counts as lost, unless the link is gone.
func SolicitRouters(ctx context.Context, link *Link) error {
	return neigh.SolicitRouters(ctx, link.raw(), link.HardwareAddr())
}

// AwaitHop waits until the next hop to the server of an IPv4 lease answers ARP, for as long as Release would.
// To decide at the last moment whether to send a RELEASE, use ReleaseUnlessTaken, which also works if it never answers.
func AwaitHop(ctx context.Context, link *Link, lease Lease) error {
	hop := neigh.Query{Conn: link.raw(), SenderMAC: link.HardwareAddr(), SenderIP: lease.Addr.Addr(), Target: lease.NextHop()}
	if err := hop.Resolve(ctx); err != nil {
		return fmt.Errorf("resolve next hop %s on %s: %w", hop.Target, link.raw().Name(), err)
	}
	return nil
}
