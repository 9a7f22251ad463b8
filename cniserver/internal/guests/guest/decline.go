// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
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

// DeclinableLease returns an attachment's lease if a server has granted it on this node, and it is still in force. The server may have
// given any other address to its present holder, whose lease a DECLINE could end. So it first renews a lease that has migrated here.
// isUnanswered says that no server has answered that renewal, so a later call may succeed.
func (g *Tracker) DeclinableLease(ctx context.Context, a state.Attachment) (lease dhcp.Lease, ok, isUnanswered bool) {
	read := func(p *guestPort, now time.Time) {
		lease = p.state.Lease
		ok = !p.standing(now).IsVoid() && !p.state.Renewal.Why.IsByServer() && lease.GuestIdentity != ""
	}
	if a.NeedsLeaseKeeper() {
		lease, ok = g.keeper.Lease(a.Key())
		ok = ok && lease.Acquired.After(a.OnStoredLease)
	} else {
		g.ports.update(a.Key(), read)
	}
	if ok && lease.Acquired.IsZero() {
		if err := g.ports.renewEarly(ctx, a.Key(), ownClient, g.RenewLease); err != nil {
			return lease, false, !errors.Is(err, errNotRenewable) && !errors.Is(err, dhcp.ErrRefused)
		}
		g.ports.update(a.Key(), read)
	}
	return lease, ok && !lease.Acquired.IsZero() && lease.Server.IsValid() && !duetime.IsDue(g.keeper.Now(), lease.Expires), false
}

// isChosenByClientID reports whether a server has passed over the ADD's lease for a guest with another client identifier. Unless it
// has just lost that lease, it has probably found one for the identifier.
func isChosenByClientID(now time.Time, before watcher.State, lease dhcp.Lease) bool {
	ofAdd := before.Probe
	isInForce := ofAdd.Addr.IsValid() && !before.Void && !duetime.IsDue(now, ofAdd.Expires)
	return isInForce && len(lease.ClientID) > 0 && !bytes.Equal(lease.ClientID, ofAdd.ClientID) && lease.Addr.Addr() != ofAdd.Addr.Addr()
}

// AskIfLeasedByMAC finds out whether the servers have leased an address to a guest's MAC address, whatever its client identifier.
// They then offer the address under another identifier too. The answer is Unknown if no server offers anything.
func (g *Tracker) AskIfLeasedByMAC(ctx context.Context, a state.Attachment, lease dhcp.Lease) probe.Answer {
	const hardwareTypeEthernet = 1
	options := dhcpidentity.Decode(lease.GuestIdentity)
	// A request without any identifier would not do, because every server then falls back on the MAC address.
	options[dhcpidentity.ClientID] = append([]byte{hardwareTypeEthernet}, a.HardwareAddr()...)
	answer := probe.Unknown
	ctx = dhcpreply.Observe(ctx, func(r dhcpreply.Reply) {
		switch {
		case !r.Addr.IsValid():
		case r.Addr != lease.Addr.Addr():
			answer = probe.No
		case answer == probe.Unknown:
			answer = probe.Yes
		}
	})
	withoutAddress := dhcp.Lease{GuestIdentity: dhcpidentity.Encode(options)}
	_, _ = g.RenewLease(ctx, a, leases.GuestRequest{MAC: a.HardwareAddr(), Lease: withoutAddress}) // After an error there are no offers.
	return answer
}

// Decline sends the DECLINE for a DeclinableLease. isBound says that the guest has taken the lease, and so has to ask for the
// next one itself.
func (g *Tracker) Decline(ctx context.Context, a state.Attachment, lease dhcp.Lease) (isBound bool, err error) {
	if a.NeedsLeaseKeeper() {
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
