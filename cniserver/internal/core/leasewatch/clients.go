// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leasewatch

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// clientsOf returns the facts about all of an attachment's DHCP clients that the node runs or sees.
func (i *Inspector) clientsOf(a state.Attachment) (clients []leaserules.DHCPClient) {
	var guest leaserules.DHCPClient
	watched := i.cfg.Guests(a)
	if len(watched) > 0 {
		guest = watched[0]
		watched = watched[1:]
	}
	switch {
	case a.GuestSetsIPv4():
		clients = append(clients, guest)
	case a.NeedsLeaseKeeper() && !a.LeaseUnused:
		c := i.keptClient(i.cfg.Keeper, a)
		c.Arrived = guest.Arrived
		if c.Standing == standing.Lapsed && !c.History.Address.IsValid() {
			c = guest // No lease is known, so only a guest's own requests show that one is missing.
			c.Standing = standing.None
			c.History = entryproblem.DHCPHistory{} // The port still knows the lease with which the guest has migrated here.
		}
		clients = append(clients, c)
	}
	return slices.Concat(clients, watched, i.dhcpv6Client(a))
}

// awaitsKeeper reports whether the Keeper has yet to take over the lease with which a guest has migrated here.
func (i *Inspector) awaitsKeeper(a state.Attachment) bool {
	return a.Watched != nil && a.Watched.State.Lease.Addr.IsValid() && i.cfg.Leases.HasLeaseWithoutKeeper(a)
}

// dhcpv6Client returns the client of a pod that has or had an address from DHCPv6, or none.
func (i *Inspector) dhcpv6Client(a state.Attachment) []leaserules.DHCPClient {
	if a.IPv6 == nil || a.IsVM() || i.cfg.Keeper6 == nil {
		return nil
	}
	c := i.keptClient(i.cfg.Keeper6, a)
	if !c.History.Address.IsValid() {
		return nil
	}
	if slices.ContainsFunc(a.IPv6.Addrs, func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() && p.Addr() != c.History.Address }) {
		c.OtherUse = leaserules.UseOfIPv6
	}
	return []leaserules.DHCPClient{c}
}

// keptClient returns the facts about a lease that a Keeper renews. The times are by the clock of Config.Keeper.
func (i *Inspector) keptClient(keeper *dhcp.Keeper, a state.Attachment) leaserules.DHCPClient {
	convert := func(t time.Time) time.Time { return i.cfg.Keeper.FromWallClock(keeper.WallClock(t)) }
	r := keeper.Renewals(a.Key())
	lease := r.Lease
	c := leaserules.DHCPClient{
		History:      entryproblem.DHCPHistory{Address: lease.Addr.Addr(), Server: lease.Server, Granted: convert(lease.Acquired), Expires: convert(lease.Expires)},
		Standing:     standing.InForce,
		HasUsedLease: true, WasRebound: r.WasRebound,
		Renewals:   leaserules.Series{Count: r.Unanswered, Since: convert(r.Since)},
		Rebindings: leaserules.Series{Count: r.UnansweredByAll},
	}
	c.IsRefused = lease.IsRefused()
	c.History.Refusal = cmp.Or(podnet.Refusal(lease.Refusal), podnet.Refusal{Server: r.RejectedBy})
	if a.IsVM() && lease.ServerHW == nil {
		c.History.Granted = time.Time{} // The lease was read from an entry, which allows only an estimate.
	}
	if r.UnansweredByAll > 0 {
		c.Rebindings.Last = convert(r.Last)
	}
	switch current, ok := keeper.Lease(a.Key()); {
	case !ok:
		c.Standing = standing.Lapsed
	case a.IsVM() && !current.Expires.IsZero() && !keeper.Now().Before(current.Expires):
		c.Standing = standing.Overdue
	}
	return c
}
