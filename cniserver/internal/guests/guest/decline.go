// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// The node declines a guest's lease if the controller rejects its address. The port keeps the lease until it has another, so
// that the rejection, which names the holder, lasts as long as the guest has no network.

// nodeDecline is the last DECLINE that the node has sent through a guest's port.
type nodeDecline struct {
	lease dhcp.Lease
	// isUnseen says that the watcher has yet to report the frame.
	isUnseen bool
}

// DeclinableLease returns a VM's lease if a server has granted it on this node, and it is still in force. The server may have given
// any other address to its present holder, whose lease a DECLINE could end.
func (g *Tracker) DeclinableLease(a state.Attachment) (lease dhcp.Lease, ok bool) {
	if a.OVNAnswersGuest() {
		lease, ok = g.keeper.Lease(a.Key())
		ok = ok && lease.Acquired.After(a.OnStoredLease)
	} else {
		g.ports.update(a.Key(), func(p *guestPort, now time.Time) {
			lease = p.state.Lease
			ok = !p.standing(now).IsVoid() && !lease.Acquired.IsZero() && lease.GuestIdentity != ""
		})
	}
	return lease, ok && lease.Server.IsValid() && !duetime.IsDue(g.keeper.Now(), lease.Expires)
}

// Decline sends the DECLINE for a DeclinableLease. isBound says that the guest has taken the lease, and so has to ask for the
// next one itself.
func (g *Tracker) Decline(ctx context.Context, a state.Attachment, lease dhcp.Lease) (isBound bool, err error) {
	if a.OVNAnswersGuest() {
		return false, g.keeper.Decline(ctx, a.Key(), lease.Addr.Addr())
	}
	if guestlease.StandingOf(g.keeper.Now(), a.Watched.State).IsTaken() { // The frame would draw the traffic of a guest that has migrated away.
		if err := g.links.CheckGuestAttached(a); err != nil {
			return false, err
		}
	}
	link, _, err := g.links.AsWorkload(a, rawlink.Options{})
	if err != nil {
		return false, err
	}
	defer link.Close()
	g.ports.update(a.Key(), func(p *guestPort, now time.Time) {
		isBound = p.standing(now).IsTaken()
		p.declined = nodeDecline{lease: lease, isUnseen: true}
		// A declined lease must not be released.
		p.provisional = netip.Addr{}
		p.applySighting(now, guestlease.Declined{})
		p.plan(portTask{changed: true})
	})
	return isBound, g.keeper.DeclineAsClient(ctx, a.Key(), (*dhcp.Link)(link), lease)
}

// OnLeaseReplaced gives a port the lease that the node has got in place of a declined one.
func (g *Tracker) OnLeaseReplaced(key string, lease dhcp.Lease) {
	g.ports.update(key, func(p *guestPort, now time.Time) {
		p.applySighting(now, guestlease.Replaced{Probed: watcher.Probed{Lease: lease}})
	})
}

// followDecline reports whether a frame is the node's own DECLINE. It also plans a NAK if the guest renews the declined lease,
// because OVN drops requests from another port's address.
func (p *guestPort) followDecline(seen watcher.Sighting) (isFromNode bool) {
	addr := p.declined.lease.Addr.Addr()
	switch seen := seen.(type) {
	case watcher.Decline:
		if p.declined.isUnseen && seen.Addr == addr {
			p.declined.isUnseen = false
			return true
		}
	case watcher.Request:
		if addr.IsValid() && seen.Source == addr {
			p.plan(portTask{dhcpMessage: seen})
		}
	case watcher.Ack:
		p.declined.lease = dhcp.Lease{}
	}
	return false
}

// refuseDeclined answers the renewal of a declined lease in the name of its server.
func (g *Tracker) refuseDeclined(a state.Attachment, renewal watcher.Request) error {
	var server netip.Addr
	g.ports.update(a.Key(), func(p *guestPort, _ time.Time) { server = p.declined.lease.Server })
	if !server.IsValid() {
		return nil
	}
	return g.refuse(a, renewal, server)
}
