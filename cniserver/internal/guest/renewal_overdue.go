// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// CheckOverdue is dhcp.KeeperConfig.CheckOverdue. It applies decideLease to a guest that OVN answers.
func (g *Tracker) CheckOverdue(ctx context.Context, key string, lease dhcp.Lease, renew func(context.Context) error) (lossCause string) {
	a, ok := g.attachments.Get(key)
	if !ok {
		return "the attachment is gone"
	}
	c := &leaseCheck{leaseFacts: leaseFacts{standing: expired, isLastCall: true}, lease: lease, mac: a.HardwareAddr(), renew: renew}
	_, ended := g.ports.checkLease(ctx, a, c)
	return ended.Cause
}

// OverdueLeases returns a problem if an attachment's guest or its stations keep addresses whose leases have ended.
func (g *Tracker) OverdueLeases(a state.Attachment) []entryproblem.Problem {
	var overdue []netip.Addr
	if lease, ok := g.keeper.Lease(a.Key()); ok && a.OVNAnswersGuest() && isDue(g.keeper.Now(), lease.Expires) {
		overdue = append(overdue, lease.Addr.Addr())
	}
	overdue = append(overdue, g.ports.overdueAddresses(a.Key())...)
	if len(overdue) == 0 {
		return nil
	}
	first := slices.MinFunc(overdue, netip.Addr.Compare)
	message := fmt.Sprintf("the lease of %s has ended, and no DHCP server has renewed it: the guest keeps the address while the node asks", first)
	if len(overdue) > 1 {
		message += fmt.Sprintf("; this concerns %d of the NIC's addresses", len(overdue))
	}
	fact := podevent.Fact{Attachment: a.NADKey, Address: first}
	return []entryproblem.Problem{{Reason: podevent.DHCPLeaseOverdue, Message: message, Fact: fact}}
}

func (g *guestPorts) overdueAddresses(key string) (addrs []netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.ports[key]
	if p == nil || p.awaited {
		return nil
	}
	for _, s := range p.clients() {
		if s.Confirmed && s.Renewal.Pending && isDue(g.now(), s.Lease.Expires) {
			addrs = append(addrs, s.Lease.Addr.Addr())
		}
	}
	return addrs
}
