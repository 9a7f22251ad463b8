// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package leasewatch collects the facts about an attachment's DHCP clients, from which package assess concludes the problems of its
// entry. The facts come from the Keepers, from the watched ports of guests, and from the records of package dhcpservers.
package leasewatch

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// LongestRenewalWait is the setting for the Keepers of an Inspector. A problem about unanswered renewals lasts until the next one
// succeeds, so this bounds how long its alert outlives the repair. It is DHCPv6's REN_MAX_RT (RFC 8415, 7.6).
const LongestRenewalWait = 10 * time.Minute

// Config is what an Inspector needs.
type Config struct {
	// Keeper holds the DHCPv4 leases, and Keeper6, unless it is nil, those of DHCPv6.
	Keeper, Keeper6 *dhcp.Keeper
	// Guests is guest.Tracker.DHCPClients.
	Guests func(state.Attachment) []leaserules.DHCPClient
	Leases *leases.Manager
	// Reconciler must have the Inspector's Check.
	Reconciler *reconcile.Reconciler
	// Changed is called for an attachment that has been waiting for a test. It must not block.
	Changed func(key string)
}

// Inspector finds the problems with the leases of a node's attachments.
type Inspector struct {
	cfg     Config
	started time.Time

	mu  sync.Mutex
	due map[dhcpservers.Server]dueTest
	// waiting holds the keys of the attachments that have requested a test.
	waiting map[string]bool
}

// New returns an Inspector that has tested no server yet.
func New(cfg Config) *Inspector {
	return &Inspector{cfg: cfg, started: cfg.Keeper.Now(), due: map[dhcpservers.Server]dueTest{}, waiting: map[string]bool{}}
}

// Problems returns the problems with an attachment's leases, without waiting. recorded is its earlier result, as the entry has it.
func (i *Inspector) Problems(a state.Attachment, recorded []entryproblem.Problem) []entryproblem.Problem {
	if a.AwaitsMigration() || i.awaitsKeeper(a) {
		return recorded // The guest brings its problems along when it arrives.
	}
	keeper := i.cfg.Keeper
	now := keeper.Now()
	earlier := withTimes(recorded, keeper.FromWallClock)
	clients := i.clientsOf(a)
	for n := range clients {
		c := &clients[n]
		*c = c.Resumed(cmp.Or(c.Arrived, i.started), earlier)
		if c.NeedsServerTest(now) && !i.addServerStatus(now, a, c, earlier) {
			return recorded
		}
	}
	stored := func(t time.Time) time.Time { return keeper.WallClock(t).UTC().Truncate(time.Second) }
	problems := withTimes(leaserules.LeaseProblems(now, a.NADKey, clients), stored)
	for n, p := range problems {
		if same := slices.IndexFunc(recorded, func(old entryproblem.Problem) bool { return isSame(old, p) }); same >= 0 {
			problems[n] = recorded[same]
		}
	}
	return problems
}

// isSame reports whether two problems are about the same term of a lease, and differ at most in their times.
func isSame(a, b entryproblem.Problem) bool {
	isSameTerm := a.DHCP.Granted.Sub(b.DHCP.Granted).Abs() <= time.Second
	timeless := withTimes([]entryproblem.Problem{a, b}, func(time.Time) time.Time { return time.Time{} })
	return isSameTerm && timeless[0] == timeless[1]
}

// withTimes returns a copy of some problems with all times converted.
func withTimes(problems []entryproblem.Problem, convert func(time.Time) time.Time) []entryproblem.Problem {
	problems = slices.Clone(problems)
	for n := range problems {
		h := &problems[n].DHCP
		h.Since = convert(h.Since)
		h.Granted = convert(h.Granted)
		h.Expires = convert(h.Expires)
	}
	return problems
}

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
		clients = append(clients, i.keptClient(i.cfg.Keeper, a).WithGuest(guest))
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
	current, isHeld := keeper.Lease(a.Key())
	kept := standing.Kept{IsHeld: isHeld, IsKnown: lease.Addr.Addr().IsValid(), IsOfGuest: a.IsVM(), Expires: current.Expires}
	c := leaserules.DHCPClient{
		Standing:     standing.OfKept(keeper.Now(), kept),
		History:      entryproblem.DHCPHistory{Address: lease.Addr.Addr(), Server: lease.Server, Granted: convert(lease.Acquired), Expires: convert(lease.Expires)},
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
	return c
}
