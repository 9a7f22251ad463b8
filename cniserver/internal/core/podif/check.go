// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// CheckOnNode returns an error unless the node's end of an attachment is up.
func CheckOnNode(a state.Attachment) error {
	link, err := netdev.FindLink(netlink.LinkByName, a.HostIfName)
	if err != nil {
		return err
	}
	return cnierr.Expect("interface "+a.HostIfName+" on the node", "up", linkState(link))
}

func linkState(link netlink.Link) string {
	switch {
	case link == nil:
		return cnierr.None
	case link.Attrs().Flags&net.FlagUp == 0:
		return "down"
	}
	return "up"
}

// MissingAddressError says that the pod's interface lacks the address of its lease.
type MissingAddressError struct{ error }

// CheckInPod returns an error about the first setting of the pod's interface that differs from its record or its lease.
func CheckInPod(a state.Attachment, lease dhcp.Lease) error {
	netns, err := OpenNetns(a.Netns)
	if IsNetnsGone(err) {
		return cnierr.Expect("network namespace", a.Netns)
	}
	if err != nil {
		return err
	}
	defer netns.Close()
	link, err := netdev.FindLink(netns.LinkByName, a.IfName)
	if err == nil {
		err = cnierr.Expect("interface "+a.IfName+" in "+a.Netns, "up", linkState(link))
	}
	if err != nil {
		return err
	}
	addrs, err := Addresses(a)
	if err != nil {
		return err
	}
	routes, _, err := netns.RoutesFor(a, lease)
	if err != nil {
		return err
	}
	there, err := netns.routesOf(link)
	if err != nil {
		return err
	}
	on, attrs, mtu := " of interface "+a.IfName, link.Attrs(), state.PodMTU(a.MTU, lease.MTU)
	if attrs.MTU != mtu && isTuned(a) {
		mtu = attrs.MTU
	}
	err = cmp.Or(
		cnierr.Expect("MAC address"+on, a.MAC, attrs.HardwareAddr.String()),
		cnierr.Expect("MTU"+on, strconv.Itoa(mtu), strconv.Itoa(attrs.MTU)),
	)
	if err != nil {
		return err
	}
	if !a.HasIPv4() {
		return netns.checkIPv6(a, link)
	}
	if err := cnierr.Expect("address"+on, lease.Addr.String(), podnet.Texts(addrs)...); err != nil {
		return MissingAddressError{err}
	}
	for _, r := range routes {
		err = cmp.Or(err, cnierr.Expect("route"+on, r.String(), there...))
	}
	return err
}

// checkIPv6 returns an error unless the interface has one of the attachment's IPv6 addresses. The others may appear and
// disappear at any time.
func (p *Netns) checkIPv6(a state.Attachment, link netlink.Link) error {
	addrs, err := p.AddrList(link, netlink.FAMILY_V6)
	if err != nil {
		return fmt.Errorf("IPv6 addresses of interface %s: %w", a.IfName, err)
	}
	for _, found := range addrs {
		if addr, _ := netdev.PrefixFrom(*found.IPNet); slices.Contains(a.IPv6.Addrs, addr) {
			return nil
		}
	}
	want := cmp.Or(strings.Join(podnet.Texts(a.IPv6.Addrs), " or "), "one")
	return MissingAddressError{cnierr.Expect("IPv6 address of interface "+a.IfName, want)}
}

// routesOf returns an interface's IPv4 routes in all tables, since the CNI sbr plugin moves them to other tables.
func (p *Netns) routesOf(link netlink.Link) (out []string, err error) {
	routes, err := p.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{LinkIndex: link.Attrs().Index, Table: unix.RT_TABLE_UNSPEC},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	if err != nil {
		return nil, fmt.Errorf("routes of interface %s: %w", link.Attrs().Name, err)
	}
	for _, r := range routes {
		if r.Type == unix.RTN_UNICAST {
			dst, _ := netdev.PrefixFrom(*r.Dst)
			out = append(out, dhcp.Route{Dst: dst, Gateway: netdev.AddrFrom(r.Gw)}.String())
		}
	}
	return out, nil
}

// tuningDir is where the CNI tuning plugin saves an interface's previous settings, to restore them.
const tuningDir = "/run/cni/tuning"

// isTuned reports whether the tuning plugin has changed the interface's settings, such as its MTU, after this plugin set
// them. The tuning plugin's result doesn't say so. Its directory has the mode 0600, so without the capability
// DAC_READ_SEARCH the files can be listed, but not opened.
func isTuned(a state.Attachment) bool {
	files, _ := os.ReadDir(tuningDir) // it is missing until the plugin first needs it
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return f.Name() == a.ContainerID+"_"+a.IfName+".json" })
}

// CheckCarrier returns an error if the pod's end of a veth pair is down, whatever its name is now.
func CheckCarrier(a state.Attachment) error {
	if a.HasVF() {
		return nil
	}
	link, err := netdev.FindLink(netlink.LinkByName, a.HostIfName)
	if err != nil || link == nil || link.Attrs().RawFlags&unix.IFF_LOWER_UP != 0 {
		return err
	}
	return fmt.Errorf("the pod's end of interface %s is down", a.IfName)
}

// CheckAddressInPod is the part of CheckInPod without which no traffic passes: the interface is up, and has its MAC
// address and its IP address.
func CheckAddressInPod(a state.Attachment, lease dhcp.Lease) error {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return err
	}
	defer netns.Close()
	link, err := netdev.FindLink(netns.LinkByName, a.IfName)
	if err != nil {
		return err
	}
	if err := cnierr.Expect("interface "+a.IfName, "up", linkState(link)); err != nil {
		return err
	}
	if err := cnierr.Expect("MAC address of interface "+a.IfName, a.MAC, link.Attrs().HardwareAddr.String()); err != nil {
		return err
	}
	if !a.HasIPv4() {
		return netns.checkIPv6(a, link)
	}
	addrs, err := Addresses(a)
	if err != nil {
		return err
	}
	return cnierr.Expect("address of interface "+a.IfName, lease.Addr.String(), podnet.Texts(addrs)...)
}

// LacksRouteVia reports whether a pod is known to have no route through an IPv4 gateway. It reads all tables, because later
// plugins and the pod itself can add routes. A guest's routes are unknown.
func LacksRouteVia(a state.Attachment, gateway netip.Addr) bool {
	return gateway.Is4() && lacksRoute(a, func(r netlink.Route) bool { return r.Gw.Equal(gateway.AsSlice()) })
}

// LacksSiteRoute reports whether a pod with an address on a layer2 or layer3 network is known to have no route out of that network.
func LacksSiteRoute(a state.Attachment, addr netip.Prefix) bool {
	network := cmp.Or(a.Layer3.Subnets, addr.Masked())
	return a.Segment().IsRouted() && addr.Addr().Is4() && lacksRoute(a, func(r netlink.Route) bool { return leadsOutOf(network, r) })
}

// leadsOutOf reports whether a route leads through a gateway in a network to addresses outside of it.
func leadsOutOf(network netip.Prefix, r netlink.Route) bool {
	if r.Dst == nil || !network.Contains(netdev.AddrFrom(r.Gw)) {
		return false
	}
	dst, _ := netdev.PrefixFrom(*r.Dst)
	return dst.Bits() < network.Bits() || !network.Contains(dst.Addr())
}

// lacksRoute reports whether a pod is known to have no IPv4 route that matches. One with several next hops may.
func lacksRoute(a state.Attachment, matches func(netlink.Route) bool) bool {
	if a.IsVM() {
		return false
	}
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return false
	}
	defer netns.Close()
	routes, err := netns.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	return err == nil && !slices.ContainsFunc(routes, func(r netlink.Route) bool { return matches(r) || len(r.MultiPath) > 0 })
}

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
