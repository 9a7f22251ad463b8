// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// checkNetwork fills in n, the node's answer, when the trace command asks about a whole network.
func (c *Collector) checkNetwork(ctx context.Context, q evidence.Question, n *evidence.Node) {
	n.Network = &evidence.NodeNetwork{HasLeases: c.hasLeases(q.Network.Name), Unleased: c.unleased(segmentOf(q, state.Attachment{}))}
	n.Network.WrongLease = c.site.ServerProblemOn(segmentOf(q, state.Attachment{}))
	n.MovedFrom = c.networkMovedFrom(q)
	var both panics.Group
	if q.PhysicalNetwork != "" {
		both.Go(func() { c.checkVLAN(ctx, q, n) })
	}
	if q.Overlay != nil {
		c.checkLayer2(ctx, q, n)
	}
	both.Wait()
	var further panics.Group
	defer further.Wait()
	if q.Overlay == nil && q.ExpectsServer() && n.Bridge != "" && len(n.Servers.Servers) == 0 && n.Servers.Error == "" {
		here := segmentOf(q, state.Attachment{})
		further.Go(func() { n.LeaseHolder = c.findHoldersServer(ctx, here) })
		if q.Network.OtherVLANs {
			further.Go(func() { n.Elsewhere = c.surveyor.dhcpServersOnOtherVLANs(ctx, here, c.attachments.All()) })
		}
	}
	if q.Overlay == nil && n.Bridge != "" && q.Network.MTU > 0 {
		c.examineSite(ctx, siteRequest(q, n.Servers.Servers), n)
	}
	if n.MappingError == "" || q.Overlay != nil {
		n.Ports = c.ports.Usage(ctx, segmentOf(q, state.Attachment{}))
	}
}

// siteRequest returns the test of a localnet network, with the gateway and MTU that a new pod would get.
func siteRequest(q evidence.Question, servers []evidence.Server) reachability.Request {
	r := reachability.Request{On: segmentOf(q, state.Attachment{}), Peer: q.Network.Neighbor, MTU: q.Network.MTU}
	for _, s := range servers {
		r.Peer = cmp.Or(r.Peer, s.Gateway)
		if s.Offer.Contains(s.Address) {
			r.Peer = cmp.Or(r.Peer, s.Address)
		}
		r.MTU = min(r.MTU, cmp.Or(s.MTU, r.MTU))
	}
	r.Peer = cmp.Or(r.Peer, q.Network.OfferedGateway)
	return r
}

func (c *Collector) hasLeases(network string) bool {
	for _, a := range c.attachments.All() {
		if a.Network != network || a.HasFollowedEdit() {
			continue
		}
		if lease, ok := c.leases.Get(a); ok && lease.Server.IsValid() {
			return true
		}
	}
	return false
}

// networkMovedFrom returns where some attachment was before an edit moved it to the network's present VLAN, or nil.
func (c *Collector) networkMovedFrom(q evidence.Question) *uplink.Settings {
	for _, a := range c.attachments.All() {
		if a.Network == q.Network.Name && a.MovedFrom != nil && a.Segment() == segmentOf(q, a) {
			return a.MovedFrom
		}
	}
	return nil
}

// checkLayer2 finds the MTU of the tunnels, and looks for the DHCP server through the router.
func (c *Collector) checkLayer2(ctx context.Context, q evidence.Question, n *evidence.Node) {
	device, overhead, err := c.vswitch.TunnelMTUBottleneck(ctx)
	n.Network.TunnelError = errorText(err)
	if device.MTU > 0 {
		n.Network.Tunnel = new(evidence.Device(device))
		n.Network.TunnelOverhead = overhead
	}
	if q.Network.NoNodePort {
		return
	}
	n.Servers = c.surveyor.survey(ctx, state.Segment{Overlay: q.Overlay.Network}, clientOf(q.Network))
}

// checkVLAN finds the bridge and uplinks of a physical network, and the hosts that answer on one of its VLANs.
func (c *Collector) checkVLAN(ctx context.Context, q evidence.Question, n *evidence.Node) {
	bridge, err := c.vswitch.PhysicalBridge(ctx, q.PhysicalNetwork)
	if err != nil {
		n.MappingError = err.Error()
		return
	}
	n.Bridge = bridge
	uplinks, err := c.vswitch.Uplinks(ctx, bridge)
	n.Network.UplinkError = errorText(err)
	for _, device := range uplinks {
		n.Network.Uplinks = append(n.Network.Uplinks, evidence.Device(device))
	}
	vlan := state.Segment{PhysicalNetwork: q.PhysicalNetwork, VLAN: q.VLAN}
	if q.Overlay == nil && q.ExpectsServer() {
		n.Servers = c.surveyor.survey(ctx, vlan, clientOf(q.Network))
		if n.Servers.Error != "" || len(n.Servers.Servers) > 0 {
			return
		}
	}
	if !q.IPv6Only && !q.Network.Neighbor.IsValid() {
		return
	}
	err = c.surveyor.withNodeLink(ctx, vlan, func(ctx context.Context, link *dhcp.Link) (err error) {
		n.Network.Neighbors, err = c.findNeighbors(ctx, link, vlan, q)
		return err
	})
	n.Network.NeighborError = errorText(err)
}

// withNodeLink calls do with the node's own link to a VLAN or overlay. The frames count toward the node's limit on its
// frame rate.
func (s *networkProber) withNodeLink(ctx context.Context, on state.Segment, do func(context.Context, *dhcp.Link) error) error {
	return s.vswitch.NodeAccessTo(on).WithLink(ctx, s.probeSourceMAC(on), func(link *dhcp.Link) error {
		return do(framebudget.For(ctx, on.Label(), ""), link)
	})
}

// clientOf returns the DHCP client that the node poses as. Its identifier doesn't depend on the node. Some servers hold an offered
// address back for minutes, so an identifier for each node would let a large cluster empty the pool.
func clientOf(q *evidence.NetworkQuestion) dhcp.Config {
	return dhcp.Config{ClientID: fmt.Appendf(nil, "\x00ovn-dhcp-ipam-trace-%d", q.Client), RequestedAddr: q.Offered}
}

// findNeighbors returns the host that the trace command asks about, if that host answers. On a network without IPv4 it
// returns the IPv6 routers and the DHCPv6 server.
func (c *Collector) findNeighbors(ctx context.Context, link *dhcp.Link, on state.Segment, q evidence.Question) (found []netip.Addr, err error) {
	if q.IPv6Only {
		hosts, err := dhcp.Survey6(ctx, link)
		for _, host := range hosts {
			found = append(found, host.Addr)
		}
		return found, err
	}
	// Try twice, because Locate gives up within half a second, and a new port may lose its first frames.
	for range 2 {
		mac, err := c.prober.Locate(ctx, (*rawlink.Link)(link), on, q.Network.Neighbor)
		if err == nil {
			err = probe.Confirm(ctx, (*rawlink.Link)(link), probe.Neighbor{Addr: q.Network.Neighbor, MAC: mac})
		}
		if err == nil {
			return []netip.Addr{q.Network.Neighbor}, nil
		}
		if !errors.Is(err, neigh.ErrSilent) {
			return nil, err
		}
	}
	return nil, nil
}
