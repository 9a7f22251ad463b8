// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// LacksRouteVia reports whether a pod is known to have no route through an IPv4 gateway. It reads all tables, because later
// plugins and the pod itself can add routes. A guest's routes are unknown.
func LacksRouteVia(a state.Attachment, gateway netip.Addr) bool {
	if a.IsVM() || !gateway.Is4() {
		return false
	}
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return false
	}
	defer netns.Close()
	routes, err := netns.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	return err == nil && !slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Gw.Equal(gateway.AsSlice()) || len(r.MultiPath) > 0 })
}
