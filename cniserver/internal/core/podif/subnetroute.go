// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// LacksSubnetRoute reports whether a pod is known to have an IPv4 address on its interface, but no route for the address's subnet.
// It reads all tables, because source-based routing and VRFs move that route. A guest's routes are unknown.
func LacksSubnetRoute(a state.Attachment, addr netip.Prefix) bool {
	if a.IsVM() || !addr.Addr().Is4() || addr.IsSingleIP() {
		return false
	}
	if addrs, err := Addresses(a); err != nil || !slices.Contains(addrs, addr) {
		return false
	}
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return false
	}
	defer netns.Close()
	link, err := netns.LinkByName(a.IfName)
	if err != nil {
		return false
	}
	routes, err := netns.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	return err == nil && !slices.ContainsFunc(routes, func(r netlink.Route) bool { return servesSubnet(r, link.Attrs().Index, addr.Masked()) })
}

// servesSubnet accepts the subnet's route on any interface, since two may be on one subnet. A wider route must be on the subnet's
// own interface, and no default route, which that of the cluster network may override.
func servesSubnet(r netlink.Route, linkIndex int, subnet netip.Prefix) bool {
	if r.Type != unix.RTN_UNICAST || r.Dst == nil {
		return false
	}
	dst, _ := netdev.PrefixFrom(*r.Dst)
	isWider := dst.Bits() > 0 && dst.Bits() < subnet.Bits() && dst.Overlaps(subnet)
	return dst == subnet || isWider && r.LinkIndex == linkIndex
}
