// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

// KnownClients implements dhcpservers.Owner for the leases that the Keeper renews.
func (m *Manager) KnownClients(s dhcpservers.Server) (all []dhcpservers.KnownClient) {
	for key, a := range m.attachments.All() {
		if !a.IsLive() || a.Segment() != s.Segment || !a.NeedsLeaseKeeper() {
			continue
		}
		r := m.keeper.Renewals(key)
		if r.Lease.Server != s.Addr || r.UnansweredByAll > 0 {
			continue
		}
		rebind := func(ctx context.Context) error { return m.keeper.Rebind(ctx, key) }
		all = append(all, dhcpservers.KnownClient{Granted: r.Lease.Acquired, Unanswered: r.Unanswered, Renew: rebind})
	}
	return all
}

// OnServerBack implements dhcpservers.Owner.
func (m *Manager) OnServerBack(on state.Segment) {
	for key, a := range m.attachments.All() {
		if a.Segment() == on {
			m.keeper.Retry(key)
		}
	}
}

// TestServer brings the record of a server on an attachment's segment up to date for a report.
func (m *Manager) TestServer(ctx context.Context, a state.Attachment, s dhcpservers.Server, since time.Time) {
	m.Servers.Test(ctx, s, since, m.Stranger(a, s).Question(0))
}

// Stranger returns an unknown client of a server, or nil if the node may not pose as one.
func (m *Manager) Stranger(a state.Attachment, s dhcpservers.Server) dhcpservers.Stranger {
	if m.noTests && !m.hasGuestOn(s.Segment) {
		return nil
	}
	return func(ctx context.Context, repetitions int) probe.Answer {
		return m.prober.AskServer(ctx, a, s.Addr, repetitions)
	}
}

// hasGuestOn reports whether the node has a VM on a segment. Its address then depends on every test of the segment's server: a test
// without a stranger can take a server that ignores some clients for silent, and the guest would keep an expired address for an hour.
func (m *Manager) hasGuestOn(on state.Segment) bool {
	for _, a := range m.attachments.All() {
		if a.IsVM() && a.Segment() == on {
			return true
		}
	}
	return false
}

// latestServerOn returns the server that has granted the newest of the node's leases on a segment. If there is none, it
// returns dhcpservers.AnyOn.
func (m *Manager) latestServerOn(on state.Segment) (s dhcpservers.Server, hasLease bool) {
	var newest dhcp.Lease
	for _, a := range m.attachments.All() {
		if !a.IsLive() || a.Segment() != on {
			continue
		}
		lease, _ := m.Get(a)
		if a.UsesObservedGuestAddress() {
			lease = a.Watched.State.Lease
		}
		if lease.Server.Is4() && !lease.Acquired.Before(newest.Acquired) {
			newest = lease
		}
	}
	if !newest.Server.IsValid() {
		return dhcpservers.AnyOn(on), false
	}
	return dhcpservers.Server{Segment: on, Addr: newest.Server}, true
}

// HasLeftoverLease reports whether the node keeps a lease on a segment that no running workload has: one that it has not been able
// to release, or that an ADD has taken over. After a power cut, only these show that the segment's server has served the node.
// On layer3, the node's subnet may have changed since, so only leases behind router count, unless that is the zero Addr.
func (m *Manager) HasLeftoverLease(on state.Segment, router netip.Addr) bool {
	keys := sync.OnceValue(func() []string { return slices.Concat(m.keeper.Keys()) })
	isBehind := func(a state.Attachment) bool { return !router.IsValid() || a.Layer3.Router == router }
	for key, a := range m.attachments.All() {
		if !a.IsLive() && a.Segment() == on && isBehind(a) && !a.HasFollowedEdit() && slices.Contains(keys(), key) {
			return true
		}
	}
	return false
}

// testServerIfSlow tests the segment's server while an ADD waits for its lease, until stop is called. Afterwards the ADD has no time for that.
func (m *Manager) testServerIfSlow(ctx context.Context, add *state.Add) (stop func()) {
	const slowOffer = 4 * time.Second // dnsmasq pings an address for three seconds before it offers it.
	began := m.Now()
	add.AskedSince = began
	a := add.Attachment
	a.IfName += "/test" // The ADD may be using the node's port for this interface.
	ctx, cancel := context.WithCancel(ctx)
	var test panics.Group
	test.Go(func() {
		if backoff.Sleep(ctx, min(slowOffer, serverTimeout(ctx))) != nil {
			return
		}
		m.hooks.SlowOffer(a.Segment())
		s, hasLease := m.latestServerOn(a.Segment())
		pause := min(m.Servers.HastenTest(s).Sub(m.Now()), serverTimeout(ctx)/2)
		if backoff.Sleep(ctx, pause) != nil {
			return
		}
		switch {
		case hasLease:
			m.TestServer(ctx, a, s, began)
		case !m.noTests:
			m.Servers.Search(ctx, s.Segment, began, func(ctx context.Context) (netip.Addr, probe.Answer) { return m.prober.FindServer(ctx, a) })
		}
	})
	return func() {
		cancel()
		test.Wait()
	}
}
