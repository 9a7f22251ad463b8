// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// These questions find a host on a segment about which the node knows nothing.

// forOffers allows for the three seconds that some servers take to find out whether an address is free.
var forOffers = Patience{Tries: 3, Wait: 1500 * time.Millisecond}

// Offer is what a DHCPOFFER shows about the site.
type Offer struct {
	// From has the server's identifier, and the MAC address of the server or its relay.
	From Neighbor
	// Hosts are the gateway and the server, as far as they are in the offered subnet.
	Hosts []netip.Addr
}

// Discover returns the first offer for a DHCP client, or nil. It takes no lease. Servers hold an offered address back for a
// while, so all nodes should name the same client.
func (n *NodeSender) Discover(ctx context.Context, client net.HardwareAddr) (*Offer, error) {
	if err := n.selectFamily(netip.IPv4Unspecified()); err != nil {
		return nil, err
	}
	discover, err := dhcpv4.NewDiscovery(client, dhcpv4.WithBroadcast(true))
	if err != nil {
		return nil, err
	}
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), dhcpv4.ClientPort)
	to := netip.AddrPortFrom(netip.AddrFrom4([4]byte{255, 255, 255, 255}), dhcpv4.ServerPort)
	var offer *Offer
	n.sender.ask(ctx, forOffers, ether.UDPFrame(n.sender.mac, ether.Broadcast(), from, to, discover.ToBytes()), func(frame []byte) bool {
		offer = parseOffer(frame, discover.TransactionID)
		return offer != nil
	})
	return offer, n.sender.err
}

func parseOffer(frame []byte, id dhcpv4.TransactionID) *Offer {
	reply, ok := parseServerReply(frame)
	if !ok || !reply.IsOffer || reply.Transaction.ID != id {
		return nil
	}
	offer := &Offer{From: reply.From}
	for _, host := range []netip.Addr{reply.Gateway, reply.From.Addr} {
		if reply.Lease.Contains(host) {
			offer.Hosts = append(offer.Hosts, host)
		}
	}
	return offer
}

// FindRouter returns an IPv6 router that answers. The result has no MAC address if there is none.
func (n *NodeSender) FindRouter(ctx context.Context, p Patience) (Neighbor, error) {
	routers := netip.IPv6LinkLocalAllRouters()
	if err := n.selectFamily(routers); err != nil {
		return Neighbor{}, err
	}
	router, ok := n.sender.Resolve(ctx, p, routers)
	if !ok {
		return Neighbor{}, n.sender.err
	}
	mac, err := n.Find(ctx, p, router)
	return Neighbor{Addr: router.Addr, MAC: mac}, err
}
