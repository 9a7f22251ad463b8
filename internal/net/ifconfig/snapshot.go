// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Lease is what a DHCP lease puts on an interface. Addr is the zero Prefix if there is no lease.
type Lease struct {
	Addr netip.Prefix `json:"addr"`
	// Gateway is the lease's router, whether or not Routes has a default route.
	Gateway netip.Addr   `json:"gateway,omitzero"`
	Routes  []LeaseRoute `json:"routes,omitempty"`
	// MTU is 0 if the lease doesn't decide the MTU.
	MTU int `json:"mtu,omitempty"`
}

// LeaseRoute is a route of a DHCP lease. Gateway is the zero Addr for a route on the link.
type LeaseRoute = struct {
	Dst     netip.Prefix `json:"dst"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
}

// LeaseRoutes converts the routes of a dhcp.Lease, a type that this package is not allowed to import.
func LeaseRoutes[R ~LeaseRoute](routes []R) []LeaseRoute {
	var converted []LeaseRoute
	for _, r := range routes {
		converted = append(converted, LeaseRoute(r))
	}
	return converted
}

// Snapshot has the routes that an interface had with a lease, in all tables.
type Snapshot struct {
	Lease  Lease   `json:"lease"`
	Routes []Route `json:"routes,omitempty"`
	// Siblings are further addresses in the leased subnet, only for the moment in which they may be off the interface.
	Siblings []netip.Prefix `json:"siblings,omitempty"`
	// Pending says that the lease is lost or being replaced, so the interface doesn't show what is wanted.
	Pending bool `json:"pending,omitempty"`
	// Intact says that Pending is set only for an older daemon: see ofExpiringAddr.
	Intact bool `json:"intact,omitempty"`
	// Plain says that the whole snapshot is stored only for an older daemon, since it says no more than its lease.
	Plain bool `json:"plain,omitempty"`
}

// IsPending reports whether the lease is lost or being replaced. s may be nil.
func (s *Snapshot) IsPending() bool { return s != nil && s.Pending && !s.Intact }

// ofExpiringAddr returns the snapshot as it is stored for an address with a lifetime. Daemons of version 0.10 don't extend
// lifetimes, so after a rollback the address would go although its lease is renewed. But they complete a change that is Pending,
// silently, and that makes the address permanent.
func (s Snapshot) ofExpiringAddr(isPlain bool) Snapshot {
	s.Pending, s.Intact, s.Plain = true, true, isPlain
	return s
}

// FirstSnapshot returns what to store for an interface that has just got a lease, and an address with a lifetime.
func (p Policy) FirstSnapshot(l Lease) *Snapshot {
	return new(Snapshot{Lease: l, Routes: p.routes(l, unix.RT_TABLE_MAIN)}.ofExpiringAddr(true))
}

// Policy says how the routes of a lease were added at the ADD.
type Policy struct {
	Metric int
	// Protocol is one of unix.RTPROT_*.
	Protocol int
	// Delegated says that another plugin has added them, if it wanted to. New routes are then added only if
	// some of the old ones are in use, and take no traffic from other interfaces.
	Delegated bool
}

// routes returns the routes of a lease, including that of its subnet, as if no other plugin had run.
func (p Policy) routes(l Lease, table int) []Route {
	var routes []Route
	if !l.Addr.IsSingleIP() {
		routes = append(routes, subnetRoute(l.Addr, table))
	}
	for _, r := range l.Routes {
		route := Route{Dst: r.Dst, Table: table, Metric: p.Metric, Protocol: p.Protocol, Backup: p.Delegated}
		routes = append(routes, route.via(r.Gateway))
	}
	return routes
}

// subnetRoute returns the route that the kernel adds with an address.
func subnetRoute(addr netip.Prefix, table int) Route {
	return Route{Dst: addr.Masked(), Src: addr.Addr(), Table: table, Scope: unix.RT_SCOPE_LINK, Protocol: unix.RTPROT_KERNEL, Backup: true}
}

// owns reports whether r is one of a lease's routes, in any table. Older plugins ignore the metric.
func (p Policy) owns(l Lease, r Route) bool {
	return (r.Metric == p.Metric || r.Metric == 0) && slices.Contains(l.Routes, LeaseRoute{Dst: r.Dst, Gateway: r.Gateway})
}

func (l Lease) isSubnetRoute(r Route) bool { return r.Dst == l.Addr.Masked() && !r.Gateway.IsValid() }

// translate returns the routes that correspond to those of s with the lease now.
func (p Policy) translate(s Snapshot, now Lease) []Route {
	var routes []Route
	for _, r := range s.Routes {
		if r, ok := p.translateRoute(r, s.Lease, now); ok {
			routes = append(routes, r)
		}
	}
	inUse := slices.ContainsFunc(s.Routes, func(r Route) bool { return p.owns(s.Lease, r) })
	unwanted := p.Delegated && len(s.Lease.Routes) > 0 && !inUse
	for _, r := range p.routes(now, p.table(s)) {
		isNew := !unwanted && !slices.ContainsFunc(s.Lease.Routes, func(old LeaseRoute) bool { return old.Dst == r.Dst })
		if r.Protocol == unix.RTPROT_KERNEL {
			isNew = s.Lease.Addr.IsSingleIP()
		}
		if isNew && !slices.ContainsFunc(routes, r.competes) {
			routes = append(routes, r)
		}
	}
	return routes
}

// translateRoute returns what becomes of a route when the lease now replaces old; false if it ends with old.
func (p Policy) translateRoute(r Route, old, now Lease) (Route, bool) {
	if r.Src == old.Addr.Addr() {
		r.Src = now.Addr.Addr()
	}
	switch {
	case old.isSubnetRoute(r) && r.Src == now.Addr.Addr():
		r.Dst = now.Addr.Masked()
		return r, !now.Addr.IsSingleIP()
	case p.owns(now, r):
	case p.owns(old, r):
		i := slices.IndexFunc(now.Routes, func(n LeaseRoute) bool { return n.Dst == r.Dst })
		if i < 0 {
			return r, false
		}
		r = r.via(now.Routes[i].Gateway)
	case r.Gateway == old.Gateway && old.Gateway.IsValid() && now.Gateway.IsValid():
		r.Gateway = now.Gateway
	}
	return r, true
}

// table returns the table for new routes: where the lease's routes are, or else a copy of its subnet's.
func (p Policy) table(s Snapshot) int {
	table := unix.RT_TABLE_MAIN
	for _, r := range s.Routes {
		owned := p.owns(s.Lease, r)
		if r.Table == unix.RT_TABLE_MAIN && owned && r.Gateway.IsValid() {
			return r.Table
		}
		if r.Table != unix.RT_TABLE_MAIN && (owned || s.Lease.isSubnetRoute(r)) {
			table = r.Table
		}
	}
	return table
}

// isPlain reports whether s says no more than its lease.
func (p Policy) isPlain(s Snapshot) bool {
	plain := p.routes(s.Lease, unix.RT_TABLE_MAIN)
	return len(plain) == len(s.Routes) && len(without(s.Routes, plain)) == 0
}
