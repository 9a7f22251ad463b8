// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// RestoreAddress puts a lease's address back on the pod's interface if it is missing, with the routes that the kernel
// has removed with it. It changes nothing else, since later plugins of a list may have set the MTU or moved routes.
func RestoreAddress(a state.Attachment, lease dhcp.Lease) (restored bool, err error) {
	netns, err := OpenNetns(a.Netns)
	if IsNetnsGone(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer netns.Close()
	link, err := netdev.FindLink(netns.LinkByName, a.IfName)
	if err != nil || link == nil || link.Attrs().Flags&net.FlagUp == 0 {
		return false, err
	}
	addrs, err := netdev.Dump(func() ([]netlink.Addr, error) { return netns.AddrList(link, netlink.FAMILY_V4) })
	if err != nil {
		return false, fmt.Errorf("addresses of interface %s: %w", a.IfName, err)
	}
	if slices.ContainsFunc(addrs, netlink.Addr{IPNet: netdev.IPNet(lease.Addr)}.Equal) {
		return false, nil
	}
	routes, _, err := netns.RoutesFor(a, lease)
	if err != nil {
		return false, err
	}
	err = netns.setAddress(a, link, lease, routes)
	return err == nil, err
}
