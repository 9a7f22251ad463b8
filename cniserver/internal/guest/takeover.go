// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A holder is silent if it answers none of holderTries requests, each within holderWait.
const (
	holderTries = 3
	holderWait  = 200 * time.Millisecond
)

// askHolder asks the network for the address of a podnet.Takeover. It returns the MAC address that answers, or nil if the holder
// is silent. A backup whose node has lost its uplink hears no holder either, and must not take the address from a working one.
// So it is an error unless the gateway answers before and after the silence.
func (g *Tracker) askHolder(ctx context.Context, a state.Attachment, addr netip.Addr) (holder net.HardwareAddr, err error) {
	ctx = a.WithFrameBudget(ctx)
	gateway := g.witnessFor(a, addr)
	err = g.withProbeLink(ctx, a, func(link *rawlink.Link, sender net.HardwareAddr) (err error) {
		q := questioner{link: link, mac: sender, ipv4: arpSenderOf(a)}
		if err := q.checkGateway(ctx, gateway); err != nil {
			return err
		}
		holder, err = q.ask(ctx, addr)
		if holder != nil || err != nil {
			return err
		}
		return q.checkGateway(ctx, gateway)
	})
	return holder, err
}

// witnessFor returns a gateway whose answer shows that a question for addr reaches the physical network, or the zero Addr.
func (g *Tracker) witnessFor(a state.Attachment, addr netip.Addr) netip.Addr {
	if a.Segment().IsRouted() {
		return netip.Addr{}
	}
	lease, _ := g.leases.Get(a)
	unfit := []netip.Addr{addr, lease.Addr.Addr()} // the guest itself may be the gateway
	var gateways []netip.Addr
	if a.HasIPv4() {
		gateways = append([]netip.Addr{lease.Gateway}, a.AdoptionGateways()...)
	}
	inRange, _ := a.Adoption.RangeOf(addr)
	for _, gateway := range append(gateways, inRange.Gateway) {
		if gateway.IsValid() && !slices.Contains(unfit, gateway) && !a.IsGranted(gateway) {
			return gateway
		}
	}
	return netip.Addr{}
}

// hasWitness reports whether a host has shown that the node is not cut off, after askHolder has found the holder of addr silent.
// Without a gateway outside the node, a DHCP server on the link can do that.
func (g *Tracker) hasWitness(ctx context.Context, a state.Attachment, addr netip.Addr) bool {
	if gateway := g.witnessFor(a, addr); gateway.IsValid() && !g.isOnThisNode(a.Segment(), gateway) {
		return true
	}
	server := g.serverOnLink(a)
	return !g.isOnThisNode(a.Segment(), server) && g.resolveNeighbor(ctx, a, server) != nil
}

// isOnThisNode reports whether a workload of this node may answer for an address, which it would do even without an uplink.
func (g *Tracker) isOnThisNode(on state.Segment, addr netip.Addr) bool {
	for _, a := range g.attachments.All() {
		if a.State == state.Live && a.Segment() == on && a.CurrentAddresses(g.leases.Get).Has(addr, portaddr.Address.IsUsed) {
			return true
		}
	}
	return false
}

// askStationHolder is askHolder for a station. Without a gateway the DHCP server must answer, which the station needs anyway.
func (g *Tracker) askStationHolder(ctx context.Context, a state.Attachment, addr netip.Addr) (net.HardwareAddr, error) {
	holder, err := g.askHolder(ctx, a, addr)
	if holder != nil || err != nil || g.witnessFor(a, addr).IsValid() {
		return holder, err
	}
	if server := g.serverOnLink(a); server.IsValid() && g.resolveNeighbor(ctx, a, server) == nil {
		return nil, fmt.Errorf("the DHCP server %s doesn't answer, so the node may be cut off from the network", server)
	}
	return nil, nil
}

// serverOnLink returns the DHCP server of a guest's lease if ARP can reach it, and otherwise the zero Addr.
func (g *Tracker) serverOnLink(a state.Attachment) netip.Addr {
	lease, _ := g.leases.Get(a)
	if a.Segment().IsRouted() || !lease.Addr.Contains(lease.Server) {
		return netip.Addr{}
	}
	return lease.Server
}

// resolveNeighbor returns the MAC address of an IPv4 host on a guest's network, or nil if it is silent or can't be asked.
func (g *Tracker) resolveNeighbor(ctx context.Context, a state.Attachment, addr netip.Addr) (mac net.HardwareAddr) {
	if !addr.Is4() {
		return nil
	}
	ctx = a.WithFrameBudget(ctx)
	err := g.withProbeLink(ctx, a, func(link *rawlink.Link, sender net.HardwareAddr) (err error) {
		mac, err = questioner{link: link, mac: sender, ipv4: arpSenderOf(a)}.ask(ctx, addr)
		return err
	})
	if err != nil {
		g.log.Debug("can't ask for a guest's neighbor", "key", a.Key(), "address", addr, "err", err)
	}
	return mac
}

// arpSenderOf returns a sender address with which ARP passes a guest's port. A port that is pinned to a lease may drop probes.
func arpSenderOf(a state.Attachment) netip.Addr {
	if a.Watched == nil || a.HasVF() {
		return netip.IPv4Unspecified()
	}
	if own := a.Watched.State.Published; own.State == podnet.StateBound && own.Addr.IsValid() && !a.Watched.State.Answered {
		return own.Addr.Addr()
	}
	return netip.IPv4Unspecified()
}

// questioner asks for addresses on behalf of a guest.
type questioner struct {
	link *rawlink.Link
	mac  net.HardwareAddr
	ipv4 netip.Addr
}

func (q questioner) queryFor(addr netip.Addr) *neigh.Query {
	query := &neigh.Query{Conn: q.link, SenderMAC: q.mac, SenderIP: q.ipv4, Target: addr}
	if addr.Is6() {
		query.SenderIP = ether.LinkLocal(q.mac)
	}
	return query
}

// ask returns the MAC address that answers for an address, or nil. Each request counts as a first transmission in the node's frame
// budget, so that many addresses can move at once. On a switch port the guest would send as many announcements.
func (q questioner) ask(ctx context.Context, addr netip.Addr) (net.HardwareAddr, error) {
	if err := q.link.SelectFamily(addr); err != nil {
		return nil, err
	}
	query := q.queryFor(addr)
	var request []byte
	if addr.Is4() {
		request = ether.ARPRequest(q.mac, q.ipv4, addr)
	} else {
		request = ether.SolicitationFrame(q.mac, query.SenderIP, addr)
	}
	for range holderTries {
		if err := rawlink.SendOnce(ctx, q.link, request); err != nil {
			return nil, err
		}
		if err := rawlink.Await(ctx, q.link, holderWait, query.HandleFrame); !errors.Is(err, rawlink.ErrNoAnswer) {
			return query.TargetMAC, err
		}
	}
	return nil, ctx.Err()
}

// checkGateway returns an error if there is a gateway, and it doesn't answer.
func (q questioner) checkGateway(ctx context.Context, gateway netip.Addr) error {
	if !gateway.IsValid() {
		return nil
	}
	if err := q.link.SelectFamily(gateway); err != nil {
		return err
	}
	err := q.queryFor(gateway).Resolve(ctx)
	if errors.Is(err, rawlink.ErrNoAnswer) {
		return fmt.Errorf("the gateway %s doesn't answer, so the node may be cut off from the network", gateway)
	}
	return err
}
