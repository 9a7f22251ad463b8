// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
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
