// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

// Route is a unicast route with one next hop, through the interface.
type Route struct {
	Dst      netip.Prefix  `json:"dst"`
	Gateway  netip.Addr    `json:"gateway,omitzero"`
	Src      netip.Addr    `json:"src,omitzero"`
	Table    int           `json:"table"`
	Metric   int           `json:"metric,omitempty"`
	TOS      int           `json:"tos,omitempty"`
	Scope    netlink.Scope `json:"scope,omitempty"`
	Protocol int           `json:"protocol,omitempty"`
	OnLink   bool          `json:"onlink,omitempty"`
	MTU      int           `json:"mtu,omitempty"`
	MTULock  bool          `json:"mtu_lock,omitempty"`
	AdvMSS   int           `json:"advmss,omitempty"`
	// Backup says that the route comes after those that it competes with.
	Backup bool `json:"backup,omitempty"`
}

// via returns r with another gateway, or on the link for the zero Addr.
func (r Route) via(gateway netip.Addr) Route {
	r.Gateway = gateway
	r.Scope = netlink.SCOPE_LINK
	if gateway.IsValid() {
		r.Scope = netlink.SCOPE_UNIVERSE
	}
	return r
}

// competes reports whether only their order decides between two routes.
func (r Route) competes(other Route) bool {
	return r.Dst == other.Dst && r.Table == other.Table && r.Metric == other.Metric && r.TOS == other.TOS
}

// without returns the routes that are not among others, in whichever position.
func without(routes, others []Route) []Route {
	set := map[Route]bool{}
	for _, r := range others {
		r.Backup = false
		set[r] = true
	}
	return slices.DeleteFunc(slices.Clone(routes), func(r Route) bool {
		r.Backup = false
		return set[r]
	})
}

// maxForeignRoutes bounds the size of a Snapshot, since a pod may be able to add any number of routes.
const maxForeignRoutes = 1024

// listRoutes returns the interface's routes in all tables: all that belong to l, and up to maxForeignRoutes others.
func (i *Interface) listRoutes(l Lease) ([]Route, error) {
	all, err := nldump.Retry(func() ([]netlink.Route, error) {
		return i.Handle.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	var routes []Route
	var previous Route
	for _, n := range all {
		r := Route{
			Dst: prefixFrom(n.Dst), Gateway: addrFrom(n.Gw), Src: addrFrom(n.Src), Table: n.Table, Metric: n.Priority, TOS: n.Tos,
			Scope: n.Scope, Protocol: int(n.Protocol), OnLink: n.Flags&unix.RTNH_F_ONLINK != 0, MTU: n.MTU, MTULock: n.MTULock, AdvMSS: n.AdvMSS,
		}
		r.Backup = r.competes(previous)
		previous = r
		if n.LinkIndex != i.Link.Attrs().Index || n.Type != unix.RTN_UNICAST || n.Encap != nil || n.Via != nil {
			continue
		}
		routes = append(routes, r)
	}
	limit := maxForeignRoutes + len(l.Routes) + 1
	if len(routes) <= limit {
		return routes, nil
	}
	foreign := slices.DeleteFunc(slices.Clone(routes), func(r Route) bool { return i.owns(l, r) || l.isSubnetRoute(r) })
	return append(without(routes, foreign), foreign...)[:limit], nil
}

// addRoutes adds routes. One that doesn't belong to l is left out if it can't work now.
func (i *Interface) addRoutes(routes []Route, l Lease) error {
	onLinkFirst := func(a, b Route) int { return cmp.Compare(a.Gateway.BitLen(), b.Gateway.BitLen()) }
	var failed error
	for _, r := range slices.SortedStableFunc(slices.Values(routes), onLinkFirst) {
		add := i.Handle.RouteAddEcmp // prepends, as CNI plugins do
		if r.Backup {
			add = i.Handle.RouteAppend
		}
		err := add(i.kernelRoute(r))
		unusable := errors.Is(err, unix.ENETDOWN) || errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EINVAL)
		if err == nil || errors.Is(err, unix.EEXIST) || unusable && !i.owns(l, r) {
			continue
		}
		failed = cmp.Or(failed, fmt.Errorf("add route to %s in table %d: %w", r.Dst, r.Table, err))
	}
	return failed
}

func (i *Interface) removeRoutes(routes []Route) error {
	for _, r := range routes {
		if err := i.Handle.RouteDel(i.kernelRoute(r)); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove route to %s in table %d: %w", r.Dst, r.Table, err)
		}
	}
	return nil
}

func (i *Interface) kernelRoute(r Route) *netlink.Route {
	n := &netlink.Route{
		LinkIndex: i.Link.Attrs().Index, Dst: ipNet(r.Dst), Gw: r.Gateway.AsSlice(), Src: r.Src.AsSlice(), Table: r.Table, Priority: r.Metric,
		Tos: r.TOS, Scope: r.Scope, Protocol: netlink.RouteProtocol(r.Protocol), MTU: r.MTU, MTULock: r.MTULock, AdvMSS: r.AdvMSS,
	}
	if r.OnLink {
		n.Flags = unix.RTNH_F_ONLINK
	}
	return n
}

// sourceRules returns the rules that choose a table for packets from exactly this address.
func (i *Interface) sourceRules(addr netip.Addr) ([]netlink.Rule, error) {
	rules, err := nldump.Retry(func() ([]netlink.Rule, error) { return i.Handle.RuleList(netlink.FAMILY_V4) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) {
		return nil, nil // the kernel has no policy routing
	}
	if err != nil {
		return nil, fmt.Errorf("list rules: %w", err)
	}
	return slices.DeleteFunc(rules, func(r netlink.Rule) bool {
		return r.Table == unix.RT_TABLE_UNSPEC || prefixFrom(r.Src) != netip.PrefixFrom(addr, 32)
	}), nil
}

// moveRules makes the source rules of one address apply to another instead.
func (i *Interface) moveRules(from, to netip.Addr) error {
	if from == to {
		return nil
	}
	rules, err := i.sourceRules(from)
	if err != nil {
		return err
	}
	for _, old := range rules {
		moved := old
		moved.Src = ipNet(netip.PrefixFrom(to, 32))
		if err := i.Handle.RuleAdd(&moved); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add rule from %s: %w", to, err)
		}
		if err := i.Handle.RuleDel(&old); err != nil {
			return fmt.Errorf("remove rule from %s: %w", from, err)
		}
	}
	return nil
}
