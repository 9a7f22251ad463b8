// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var errNotRenewable = errors.New("the guest has no lease that the node may renew now")

// Witnesses implements dhcpservers.Owner.
func (g *guestPorts) Witnesses(server dhcpservers.Server) (all []dhcpservers.Witness) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for key, p := range g.ports {
		a, _ := g.attachments.Get(key)
		for client, s := range p.clients() {
			if a.Segment() != server.Segment || s.Lease.Server != server.Addr || !p.mayRenewEarly(client) {
				continue
			}
			if r := p.renewals[client]; r == nil || r.cancel != nil || r.attempts > 0 {
				continue // The client's own checks ask the server.
			}
			all = append(all, dhcpservers.Witness{
				Granted: s.Lease.Acquired, Unanswered: p.activityOf(g.now(), client, s).renewals.Count,
				Renew: func(ctx context.Context) error { return g.renewEarly(ctx, key, client, g.runner.renewLease) },
			})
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
	asked := p.activities[client]
	mayBeUnicast := s.Unseen || asked == nil || asked.isUnicast
	g.servers.NoteReply(a.Segment(), dhcpreply.Reply{Server: lease.Server, Addr: lease.Addr.Addr(), AnswersUnicast: mayBeUnicast})
}

// mayRenewEarly reports whether a client uses a lease that nothing has called into question.
func (p *guestPort) mayRenewEarly(client string) bool {
	s := p.clients()[client]
	if s == nil || p.awaited || s.Answered || s.Lease.GuestIdentity == "" {
		return false
	}
	return s.Phase == podnet.StateBound && s.Confirmed && !s.Renewal.Ended && !s.Renewal.Released
}

// renewFunc is a way to send a request for a guest.
type renewFunc func(context.Context, state.Attachment, leases.GuestRequest) (dhcp.Lease, error)

// renewEarly renews a client's lease outside of its plan. A failure changes nothing.
func (g *guestPorts) renewEarly(ctx context.Context, key, client string, renew renewFunc) error {
	var request leases.GuestRequest
	g.update(key, func(p *guestPort, _ time.Time) {
		if p.mayRenewEarly(client) {
			request = leases.GuestRequest{MAC: p.macOf(client), Lease: p.clients()[client].Lease}
		}
	})
	a, ok := g.attachments.Get(key)
	if !ok || request.MAC == nil || g.runner.isGuestGone(a) {
		return errNotRenewable
	}
	lease, err := renew(a.WithFrameBudget(ctx), a, request)
	if err != nil {
		return err
	}
	g.update(key, func(p *guestPort, now time.Time) {
		if p.mayRenewEarly(client) {
			p.applyRenewal(now, client, watcher.Renewed{Lease: lease})
		}
	})
	return nil
}
