// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// lateReplyWait is how long further replies to an answered request are discarded.
const lateReplyWait = 100 * time.Millisecond

// NodeSender sends probes through a port of the node on the physical bridge. They claim no IPv4 address.
type NodeSender struct {
	links  links.Opener
	sender Sender
}

// WithNodeSender calls test with a NodeSender that has the MAC address own.
func (p *Prober) WithNodeSender(ctx context.Context, on state.Segment, own net.HardwareAddr, test func(*NodeSender)) error {
	return p.links.NodeAccessTo(on).WithLink(ctx, own, func(link *dhcp.Link) error {
		test(&NodeSender{p.links, Sender{link: (*rawlink.Link)(link), mac: link.HardwareAddr()}})
		return nil
	})
}

// CountAsAdd makes the probes count like the other frames of an ADD, until one is lost. At the pace of measurements, the healthy
// VLANs of a large trunk would use up the ADD's time.
func (n *NodeSender) CountAsAdd() { n.sender.isUnpaced = true }

// Find returns the MAC address of a host that answers by unicast, or else nil. A fabric may answer a broadcast in the host's place,
// or swallow it. So the host's likely MAC address is tried too, but not alone: a gateway may have another in each rack.
func (n *NodeSender) Find(ctx context.Context, p Patience, host Neighbor) (net.HardwareAddr, error) {
	if err := n.selectFamily(host.Addr); err != nil {
		return nil, err
	}
	single := Patience{Tries: 1, Wait: p.Wait}
	for try := range p.Tries {
		if host.MAC == nil || try%2 == 1 {
			found, ok := n.sender.Resolve(ctx, single, host.Addr)
			if !ok {
				continue
			}
			host = found
		}
		passes, err := n.Passes(ctx, single, host, 0)
		if err != nil {
			return nil, err
		}
		if passes {
			return host.MAC, nil
		}
	}
	return nil, n.sender.err
}

// Passes reports whether a host replies to a unicast request that is as long as a packet of the given size.
func (n *NodeSender) Passes(ctx context.Context, p Patience, host Neighbor, size int) (bool, error) {
	if err := n.selectFamily(host.Addr); err != nil {
		return false, err
	}
	if err := n.links.RaiseMTU(n.sender.link.Name(), size); err != nil {
		return false, err
	}
	n.sender.DiscardLateReplies(ctx)
	passes := n.sender.SendLongARP(ctx, p, host, size)
	return passes, n.sender.err
}

func (n *NodeSender) selectFamily(addr netip.Addr) error {
	n.sender.source = neigh.ProbeSourceAddr(n.sender.mac, addr)
	return n.sender.link.SelectFamily(addr)
}

// The questions below find a host on a segment about which the node knows nothing.

// Offer is what a DHCPOFFER shows about the site.
type Offer struct {
	// From has the server's identifier, and the MAC address of the server or its relay.
	From Neighbor
	// Hosts are the gateway and the server, as far as they are in the offered subnet.
	Hosts []netip.Addr
}

// Discover returns the first offer for a DHCP client, or nil. It takes no lease. Servers hold an offered address back for a
// while, so all nodes should name the same client.
func (n *NodeSender) Discover(ctx context.Context, p Patience, client net.HardwareAddr) (*Offer, error) {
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
	n.sender.ask(ctx, p, ether.UDPFrame(n.sender.mac, ether.Broadcast(), from, to, discover.ToBytes()), func(frame []byte) bool {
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
