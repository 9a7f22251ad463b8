// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
)

// With ipam.answer the node keeps a lease for a guest before it knows whether the guest has a DHCP client. Not having seen
// one proves little: it may start later than the static address, have run before a migration, or be behind a virtual
// function. So the node waits, and then asks the guest by ARP whether it has the leased address.

// clientStartTime is how long after the use of an adopted address a DHCP client gets to configure its lease.
const clientStartTime = 10 * time.Second

// keptLease is what the node knows about the guest's need for the lease that it keeps.
type keptLease struct {
	// unused says that there is such a lease, and that the guest has neither asked for it nor used its address.
	unused bool
	// adopted is the adopted address that the guest last used.
	adopted netip.Addr
	// due is when to ask the guest, or the zero Time if that is not planned. asking says that it is being asked.
	due    time.Time
	asking bool
}

// onAdoptedAddressUsed plans to ask the guest, unless the matter is decided.
func (l *keptLease) onAdoptedAddressUsed(now time.Time, addr netip.Addr) {
	l.adopted = addr
	if l.unused && !l.asking && l.due.IsZero() {
		l.due = now.Add(clientStartTime)
	}
}

// advanceKeptLease begins to ask a guest for the leased address, if that is due.
func (g *guestPorts) advanceKeptLease(p *guestPort, now time.Time) time.Time {
	if !p.mayAdopt() || p.enabling || !p.adoption.lease.unused || p.adoption.lease.due.IsZero() {
		return time.Time{}
	}
	l := &p.adoption.lease
	if at := duetime.Latest(l.due, p.adoption.Settled()); now.Before(at) {
		return at
	}
	l.due = time.Time{}
	l.asking = true
	leased := p.adoption.answeredAddr()
	adopted := l.adopted
	g.start(p, func(ctx context.Context, a state.Attachment) {
		lacksLease := g.lacksKeptLease(ctx, a, leased, adopted)
		g.finish(p, func(now time.Time) {
			l.asking = false
			// A guest that probes for an address doesn't answer for it.
			p.plan(portTask{giveUpLease: lacksLease && !now.Before(p.adoption.Settled())})
		})
	})
	return time.Time{}
}

// lacksKeptLease reports whether a guest certainly doesn't have the address of the node's lease. If that is unclear, the
// guest's next use of an adopted address makes the node ask again.
func (g *guestPorts) lacksKeptLease(ctx context.Context, a state.Attachment, leased, adopted netip.Addr) bool {
	if !leased.IsValid() {
		return true // no server has answered so far
	}
	answers, err := g.askGuest(ctx, replacementQuestion(a, leased, adopted))
	if err != nil {
		g.log.Debug("can't ask a guest for its leased address", "key", a.Key(), "err", err)
	}
	return answers[leased] == probe.No
}

// giveUpKeptLease releases the lease that the node keeps for a guest which has adopted an address instead. If that guest
// ever runs a DHCP client, it asks the server itself. The caller holds the attachment's lock.
func (g *Tracker) giveUpKeptLease(ctx context.Context, a state.Attachment) error {
	if a.State != state.Live || !a.LeaseUnused || !state.HasAdoptedIPv4(a.Adoption) || g.attachments.IsReplaced(a) {
		return nil
	}
	unused, _ := g.keeper.Lease(a.Key())
	if err := g.keeper.Forget(ctx, a.Key()); err != nil {
		return err
	}
	now := g.keeper.Now()
	left := guestlease.LeftToGuest{MAC: a.HardwareAddr(), Unseen: a.HasVF()}
	port, _ := guestlease.Next(now, a.Watched.State, left)
	a.LeaveDHCPToGuest()
	a.Discovered = &dhcp.Lease{HardwareAddr: a.HardwareAddr()}
	a.Watched = &state.GuestPort{State: port, Unpublished: true}
	if unused.Addr.IsValid() {
		a.Watched.Unused = &unused
	}
	g.keepRecord(a)
	g.ports.update(a.Key(), func(p *guestPort, _ time.Time) {
		p.state, _ = guestlease.Next(now, p.state, left)
		p.adoption.lease.unused = false
		p.plan(portTask{publish: true, unused: a.Watched.Unused})
	})
	return nil
}

// answeredAddr returns the address of the lease that the node keeps for a guest, or the zero Addr.
func (g *Tracker) answeredAddr(key string) netip.Addr {
	lease, _ := g.keeper.Lease(key)
	return lease.Addr.Addr()
}
