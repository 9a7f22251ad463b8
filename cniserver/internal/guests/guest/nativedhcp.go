// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpnak"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// planGuestDHCP keeps a frame of a guest that OVN answers for handleGuestDHCP, if it is of use there.
func (p *guestPort) planGuestDHCP(seen watcher.Sighting) {
	switch seen := seen.(type) {
	case watcher.Request, watcher.Decline, watcher.Discover, watcher.Release:
	case watcher.ARP:
		if seen.Sender != p.offered {
			return
		}
	default:
		return
	}
	if _, declined := p.todo.dhcpMessage.(watcher.Decline); !declined {
		p.todo.dhcpMessage = seen
		p.retry = time.Time{}
	}
}

// handleGuestDHCP handles a frame from a guest whose DHCP server is OVN itself. It passes a DECLINE on to the site's server, and
// replaces a refused lease once the guest has left it.
func (g *Tracker) handleGuestDHCP(ctx context.Context, key string, dhcpMessage watcher.Sighting) error {
	a, ok := g.attachments.Get(key)
	if renewal, isRequest := dhcpMessage.(watcher.Request); isRequest && a.GuestAsksServer() {
		return g.refuseDeclined(a, renewal)
	}
	if !ok || a.State != state.Live || !a.OVNAnswersGuest() || !a.IsStatic() && !g.keeper.Holds(key) {
		return nil
	}
	switch seen := dhcpMessage.(type) {
	case watcher.Decline:
		return g.keeper.Decline(ctx, key, seen.Addr)
	case watcher.Request:
		return g.answerRequest(a, seen)
	case watcher.Discover, watcher.Release:
		if hasLeft, err := g.hasLeftRefusedAddress(ctx, a); !hasLeft {
			return err
		}
	}
	return g.keeper.ReplaceRefused(ctx, key)
}

// hasLeftRefusedAddress asks a guest that has sent a DISCOVER or a RELEASE. It may only run a second client, or monitor the server.
func (g *Tracker) hasLeftRefusedAddress(ctx context.Context, a state.Attachment) (bool, error) {
	lease, _ := g.keeper.Lease(a.Key())
	if !lease.IsRefused() {
		return false, nil
	}
	addr := lease.Addr.Addr()
	answers, err := g.prober.AskGuest(ctx, probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, Runs: true, Policy: neigh.GuestAddress})
	if err != nil || answers[addr] == probe.Yes {
		return false, err
	}
	// While the controller is down, OVN gives the guest its old address again. The guest answers no ARP until it has checked that.
	var acked time.Time
	g.ports.update(a.Key(), func(p *guestPort, now time.Time) { acked = p.client(now, ownClient).LastAck() })
	return g.keeper.Now().Sub(acked) > guestlease.OwnClientTime, nil
}

// answerRequest sends a NAK for an address that the guest no longer has, because OVN answers only messages from the port's address
// or from 0.0.0.0. A refused address gets one only if the guest can move to another.
func (g *Tracker) answerRequest(a state.Attachment, asked watcher.Request) error {
	lease, leased := g.leases.Get(a)
	canMove := lease.Refusal.Offered.IsValid() && !a.RequiredAddr.IsValid()
	if !asked.Addr.IsValid() || leased && lease.Addr.Addr() == asked.Addr && !canMove {
		return nil
	}
	return g.refuse(a, asked, netip.MustParseAddr(podnet.AnsweringServer))
}

// refuse sends a guest the NAK for a REQUEST.
func (g *Tracker) refuse(a state.Attachment, asked watcher.Request, serverID netip.Addr) error {
	server, err := net.ParseMAC(podnet.AnsweringMAC)
	if err != nil {
		return err
	}
	return g.prober.SendNAK(probe.To(a), dhcpnak.NAK{XID: asked.XID, ClientHW: a.HardwareAddr(), Client: asked.Source, ServerHW: server, Server: serverID})
}
