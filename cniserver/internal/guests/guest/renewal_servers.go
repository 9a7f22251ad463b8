// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

var errNotRenewable = errors.New("the guest has no lease that the node may renew now")

// KnownClients implements dhcpservers.Owner.
func (g *guestPorts) KnownClients(server dhcpservers.Server) (all []dhcpservers.KnownClient) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for key, p := range g.ports {
		a, _ := g.attachments.Get(key)
		for client, s := range p.clients() {
			if a.Segment() != server.Segment || s.Lease.Server != server.Addr || !p.mayRenewEarly(g.now(), client) {
				continue
			}
			if c := p.leaseClients[client]; c == nil || c.HasChecks() {
				continue // The client's own checks ask the server.
			}
			all = append(all, dhcpservers.KnownClient{
				Granted: s.Lease.Acquired, Unanswered: p.describeClient(g.now(), client, s).Renewals.Count,
				Renew: func(ctx context.Context) error { return g.renewEarly(ctx, key, client, g.runner.RenewLease) },
			})
		}
	}
	return all
}

// waitingClients is guestlease.Checker.Waiting.
func (g *guestPorts) waitingClients(server dhcpservers.Server) map[string]guestlease.WaitingClient {
	all := map[string]guestlease.WaitingClient{}
	add := func(a state.Attachment, mac net.HardwareAddr, lease dhcp.Lease) {
		if a.Segment() == server.Segment && lease.Server == server.Addr {
			all[mac.String()] = guestlease.WaitingClient{Attachment: a, MAC: mac, Lease: lease}
		}
	}
	for _, a := range g.attachments.All() {
		if !a.IsLive() || !a.OVNAnswersGuest() {
			continue
		}
		if lease, ok := g.leaseOf(a); ok && !lease.IsRefused() && duetime.IsDue(g.now(), lease.Renew) {
			add(a, a.HardwareAddr(), lease)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for key, p := range g.ports {
		a, _ := g.attachments.Get(key)
		for name, c := range p.leaseClients {
			if c.HasChecks() && p.mayRenewEarly(g.now(), name) {
				add(a, c.MAC, p.clients()[name].Lease)
			}
		}
	}
	return all
}

// OnServerBack implements dhcpservers.Owner.
func (g *guestPorts) OnServerBack(on state.Segment) {
	for key, a := range g.attachments.All() {
		if a.Segment() == on {
			g.queue.Add(key)
		}
	}
}

// inheritOutages tells the servers' records of the outages that an earlier daemon, or another node, has reported for a port.
// This daemon's own reports follow the first version of the entry, and a lease may just have run out while no daemon ran. They count
// only if the guest has migrated here with a lease that was overdue before the pod existed, because the source's reports are lost
// if its pod ends early.
func (g *guestPorts) inheritOutages(p *guestPort, on state.Segment, podCreated time.Time, problems []entryproblem.Problem) {
	isFromOther := !p.hasSeenReports || p.awaited
	p.hasSeenReports = true
	for _, found := range problems {
		// Unanswered renewals alone show no outage, because the server may ignore just this client.
		wasSilent := found.DHCP.ServerTest.IsSilent() || found.DHCP.MayBeRecovering
		isOverdue := found.Reason == podevent.DHCPLeaseOverdue
		wasOverdue := isOverdue && (isFromOther || found.DHCP.Since.Before(podCreated))
		isOutage := wasOverdue || wasSilent && (isOverdue || found.Reason == podevent.DHCPRenewalUnanswered)
		if isOutage && (isFromOther || found.DHCP.Since.Before(p.arrived)) {
			g.servers.NoteOutage(dhcpservers.Server{Segment: on, Addr: found.DHCP.Server}, found.DHCP.Since)
		}
	}
}

// noteGrant passes the ACK that has just given a client its lease to the server's record.
func (g *guestPorts) noteGrant(p *guestPort, client string, seen watcher.Sighting) {
	var lease dhcp.Lease
	switch ack := seen.(type) {
	case watcher.Ack:
		lease = ack.Lease
	case watcher.UnprovenAck:
		lease = ack.Lease
	default:
		return
	}
	s := p.clients()[client]
	if s == nil || s.Answered || !s.Lease.Acquired.Equal(lease.Acquired) {
		return
	}
	a, _ := g.attachments.Get(p.key)
	asked := p.leaseClients[client]
	mayBeUnicast := s.Unseen || asked == nil || asked.WasUnicast()
	g.servers.NoteReply(a.Segment(), dhcpreply.Reply{Server: lease.Server, Addr: lease.Addr.Addr(), AnswersUnicast: mayBeUnicast})
}

// mayRenewEarly reports whether a client uses a lease that nothing has called into question.
func (p *guestPort) mayRenewEarly(now time.Time, client string) bool {
	s := p.clients()[client]
	return s != nil && !p.awaited && guestlease.MayRenewEarly(now, *s)
}

// renewFunc is a way to send a request for a guest.
type renewFunc func(context.Context, state.Attachment, leases.GuestRequest) (dhcp.Lease, error)

// renewEarly renews a client's lease outside of its plan. A failure changes nothing.
func (g *guestPorts) renewEarly(ctx context.Context, key, client string, renew renewFunc) error {
	var request leases.GuestRequest
	g.update(key, func(p *guestPort, now time.Time) {
		if p.mayRenewEarly(now, client) {
			request = leases.GuestRequest{MAC: p.client(now, client).MAC, Lease: p.clients()[client].Lease}
		}
	})
	a, ok := g.attachments.Get(key)
	if !ok || request.MAC == nil || g.runner.IsGuestGone(a) {
		return errNotRenewable
	}
	lease, err := renew(a.WithFrameBudget(ctx), a, request)
	if err != nil {
		return err
	}
	g.update(key, func(p *guestPort, now time.Time) {
		if p.mayRenewEarly(now, client) {
			p.applyRenewal(now, client, watcher.Renewed{Lease: lease})
		}
	})
	return nil
}
