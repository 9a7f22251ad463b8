// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkNetwork fills in n, the node's answer, when the trace command asks about a whole network.
func (c *Collector) checkNetwork(ctx context.Context, q evidence.Question, n *evidence.Node) {
	n.Network = &evidence.NodeNetwork{HasLeases: c.hasLeases(q.Network.Name), Unleased: c.unleased(segmentOf(q, state.Attachment{}))}
	n.Network.HasLeases = n.Network.HasLeases || c.leases.HasLeftoverLease(segmentOf(q, state.Attachment{}), netip.Addr{})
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
	n.Servers = c.surveyor.survey(ctx, q.Overlay.Segment(), clientOf(q.Network))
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
	return s.links.NodeAccessTo(on).WithLink(ctx, s.probeSourceMAC(on), func(link *dhcp.Link) error {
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

const (
	// discoverTimeout is how long DHCP servers have to answer the DISCOVER with which the node looks for them. Some take
	// three seconds to find out whether an address is free.
	discoverTimeout = 3500 * time.Millisecond
	// probeCacheTTL is how long the result of a search for DHCP servers or a gateway is cached, so that frequent trace
	// commands don't load the servers.
	probeCacheTTL = 2 * time.Second
	// maxOtherVLANs is how many VLANs are searched for DHCP servers when none answers on the network's own VLAN.
	maxOtherVLANs = 8
)

// networkProber finds out which DHCP servers and gateways answer on the node's VLANs and overlays.
type networkProber struct {
	clusterID string
	links     links.Opener
	node      string
	locks     keylock.Locks // by network
	known     sync.Map      // segment to evidence.Servers, for probeCacheTTL
}

// dhcpServersOn returns the DHCP servers that answer on a segment. It asks through the node's own port on that segment.
func (s *networkProber) dhcpServersOn(ctx context.Context, on state.Segment) evidence.Servers {
	unlock, err := s.locks.Lock(ctx, on.String(), nil)
	if err != nil {
		return evidence.Servers{Error: err.Error()}
	}
	defer unlock()
	if known, ok := s.known.Load(on); ok {
		return known.(evidence.Servers)
	}
	found := s.survey(ctx, on, surveyClient(on))
	if found.Error == "" {
		s.known.Store(on, found)
		time.AfterFunc(probeCacheTTL, func() { s.known.Delete(on) })
	}
	return found
}

// survey returns the DHCP servers that answer a client with the node's MAC address. A layer2 network relays to only one server,
// and migrations wait for its answer, so there the first offer ends the survey.
func (s *networkProber) survey(ctx context.Context, on state.Segment, client dhcp.Config) (found evidence.Servers) {
	err := s.withNodeLink(ctx, on, func(ctx context.Context, link *dhcp.Link) error {
		ctx, stop := context.WithTimeout(ctx, discoverTimeout)
		defer stop()
		ctx = dhcpreply.Observe(ctx, func(reply dhcpreply.Reply) {
			if on.IsRouted() && reply.Addr.IsValid() {
				stop()
			}
		})
		client.HardwareAddr = link.HardwareAddr()
		answers, err := dhcp.ListServersForClient(ctx, link, client)
		for _, a := range answers {
			found.Servers = append(found.Servers, evidence.Server{Address: a.Server, MAC: a.SenderMAC, Offer: a.Offer, Gateway: a.Gateway, MTU: a.MTU})
		}
		return err
	})
	found.Error = errorText(err)
	return found
}

// surveyClient returns the DHCP client that looks for servers. On layer2, all nodes share one identifier. Each migration asks there,
// and a server that holds an offered address back for one node must not treat the other differently.
func surveyClient(on state.Segment) (client dhcp.Config) {
	if on.IsRouted() {
		client.ClientID = []byte("\x00ovn-dhcp-ipam-survey")
	}
	return client
}

// probeSourceMAC returns the MAC address from which the node looks for DHCP servers and gateways on a VLAN or overlay.
func (s *networkProber) probeSourceMAC(on state.Segment) net.HardwareAddr {
	return podnet.DeriveMAC(s.clusterID, s.node, on.PhysicalNetwork, fmt.Sprint("survey of ", on.VLAN))
}

// dhcpServersOnOtherVLANs returns the DHCP servers on other VLANs of a physical network, by VLAN. It asks
// untagged, and on the VLANs that attachments of the node use.
func (s *networkProber) dhcpServersOnOtherVLANs(ctx context.Context, but state.Segment, attachments map[string]state.Attachment) map[int]evidence.Servers {
	vlans := map[int]bool{0: true}
	for _, a := range attachments {
		if on := a.Segment(); on.PhysicalNetwork == but.PhysicalNetwork && len(vlans) < maxOtherVLANs {
			vlans[on.VLAN] = true
		}
	}
	delete(vlans, but.VLAN)
	var mu sync.Mutex
	var all panics.Group
	found := map[int]evidence.Servers{}
	for vlan := range vlans {
		all.Go(func() {
			if there := s.dhcpServersOn(ctx, state.Segment{PhysicalNetwork: but.PhysicalNetwork, VLAN: vlan}); len(there.Servers) > 0 {
				mu.Lock()
				defer mu.Unlock()
				found[vlan] = there
			}
		})
	}
	all.Wait()
	return found
}
