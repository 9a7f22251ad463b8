// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/linkchange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

// maxRoutedAddresses is the maximum number of addresses that the static routes of a lease may cover: an eighth of the IPv4
// address space. More would be a default route in disguise.
const maxRoutedAddresses = 1 << 29

// podRoutes returns the routes of a lease to install in the pod, in the order in which they can be added, and those
// that are omitted, as text with the reason. kept are the pod's routes through other interfaces, which the lease must
// not take over. So static routes that together come close to a default route are omitted, unless the attachment asks
// for one. So are routes within one of kept, other than a default route. On-link routes make gateways beyond the subnet
// reachable (RFC 3442).
func podRoutes(lease *dhcp.Lease, defaultRoute bool, kept map[netip.Prefix]bool) (routes []dhcp.Route, omitted []string) {
	all := slices.Clone(lease.Routes)
	slices.SortStableFunc(all, dhcp.CompareRoutes)
	var reach int64
	for _, r := range all {
		reach += 1 << (r.Dst.Addr().BitLen() - r.Dst.Bits())
	}
	nearDefault := reach > maxRoutedAddresses && !defaultRoute
	if lease.Gateway.IsValid() && defaultRoute {
		all = append(all, dhcp.Route{Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Gateway: lease.Gateway})
	}
	onLink := []netip.Prefix{lease.Addr}
	reachable := func(gw netip.Addr) bool {
		return !gw.IsValid() || slices.ContainsFunc(onLink, func(p netip.Prefix) bool { return p.Contains(gw) })
	}
	for _, r := range all {
		gw := r.Gateway
		// In a subnet of one address, the gateway is on the link even if no route says so.
		host := netip.PrefixFrom(gw, gw.BitLen())
		why := ""
		switch {
		case nearDefault:
			why = "the static routes together cover more than an eighth of all addresses, and the pod doesn't ask for the default route"
		case isRoutedElsewhere(r.Dst, kept):
			why = "the pod reaches these addresses through another interface"
		case !isRoutable(r.Dst):
			why = "loopback, link-local and multicast addresses are not routed"
		case reachable(gw):
		case !lease.Addr.IsSingleIP():
			why = "the gateway is outside of the subnet " + lease.Addr.Masked().String() + ", and no on-link route leads to it"
		case isRoutedElsewhere(host, kept):
			why = "the pod reaches the gateway through another interface"
		default:
			onLink, routes = append(onLink, host), append(routes, dhcp.Route{Dst: host})
		}
		if why != "" {
			omitted = append(omitted, r.String()+": "+why)
			continue
		}
		routes = append(routes, r)
		if !gw.IsValid() {
			onLink = append(onLink, r.Dst)
		}
	}
	for _, r := range lease.Unusable {
		if r.Dst.Bits() > 0 || defaultRoute {
			omitted = append(omitted, r.String()+": the gateway's address is not valid")
		}
	}
	return routes, omitted
}

// isRoutedElsewhere reports whether another interface has a route to all of dest, other than a default route. kept are the networks
// that other interfaces have routes to. It is a map, since a pod can have any number of routes.
func isRoutedElsewhere(dest netip.Prefix, kept map[netip.Prefix]bool) bool {
	for bits := dest.Bits(); bits > 0; bits-- {
		if network, err := dest.Addr().Prefix(bits); err == nil && kept[network] {
			return true
		}
	}
	return false
}

// isRoutable reports whether a network can be behind a router.
func isRoutable(dest netip.Prefix) bool {
	a := dest.Addr()
	return !a.IsLoopback() && !a.IsLinkLocalUnicast() && !a.IsMulticast()
}

// RoutesFor returns the routes of an attachment's lease to install in the pod, and those that are omitted.
func (p *Netns) RoutesFor(a state.Attachment, lease dhcp.Lease) (routes []dhcp.Route, omitted []string, err error) {
	kept, err := p.otherRoutes(a.IfName)
	if err != nil {
		return nil, nil, err
	}
	routes, omitted = attachmentRoutes(a, lease, kept)
	return routes, omitted, nil
}

// attachmentRoutes is RoutesFor for a pod whose routes through other interfaces are kept.
func attachmentRoutes(a state.Attachment, lease dhcp.Lease, kept map[netip.Prefix]bool) (routes []dhcp.Route, omitted []string) {
	routes, omitted = podRoutes(&lease, a.DefaultRoute, kept)
	return withRouteToOtherNodes(routes, a.Layer3, lease.Addr, kept), omitted
}

// withRouteToOtherNodes adds the route to the other nodes' subnets of a layer3 network, so that no scope needs option 121 for it.
// It adds none that the pod has already. A lease without the router of the ADD is from a subnet that the node has got since.
func withRouteToOtherNodes(routes []dhcp.Route, network state.Layer3, leased netip.Prefix, kept map[netip.Prefix]bool) []dhcp.Route {
	isSame := func(r dhcp.Route) bool { return r.Dst == network.Subnets }
	isRouted := kept[network.Subnets] || leased.Bits() <= network.Subnets.Bits() || slices.ContainsFunc(routes, isSame)
	router := network.Router
	if !leased.Contains(router) {
		router = leased.Masked().Addr().Next()
	}
	if isRouted || !leased.Contains(router) || !network.Subnets.Contains(router) {
		return routes
	}
	return append(routes, dhcp.Route{Dst: network.Subnets, Gateway: router})
}

// RoutesInPod is like RoutesFor, but opens the pod's network namespace itself. It returns no routes for a guest.
func RoutesInPod(a state.Attachment, lease dhcp.Lease) ([]dhcp.Route, error) {
	if a.IsVM() {
		return nil, nil
	}
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return nil, err
	}
	defer netns.Close()
	routes, _, err := netns.RoutesFor(a, lease)
	return routes, err
}

// Configure puts a lease's address and MTU, the given routes, and a static IPv6 address on an attachment's interface. The
// address lasts until end: see EndOf. Configure also sets the attachment's Snapshot, which the caller stores.
func (p *Netns) Configure(a *state.Attachment, lease dhcp.Lease, end time.Time, routes []dhcp.Route) error {
	link, err := p.LinkByName(a.IfName)
	if err != nil {
		return fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	if mtu := state.PodMTU(a.MTU, lease.MTU); link.Attrs().MTU != mtu {
		if err := linkchange.SetMTU(p, link, mtu); err != nil {
			return fmt.Errorf("set MTU %d on %s: %w", mtu, a.IfName, err)
		}
	}
	if !end.IsZero() {
		a.Snapshot = routePolicy(*a).FirstSnapshot(leaseSettings(*a, lease, routes))
		if err := ifconfig.PromoteSecondaries(p.fd(), link); err != nil {
			return err
		}
	}
	if lease.Addr.IsValid() {
		if err := ifconfig.SetAddr(p.Handle, link, lease.Addr, end); err != nil {
			return err
		}
	}
	if static := a.StaticIPv6(); static.IsValid() {
		if err := ifconfig.SetAddr(p.Handle, link, static, time.Time{}); err != nil {
			return err
		}
	}
	for _, r := range routes {
		// No other interface has a route to the same addresses, except for a default route. An existing default route
		// is meant to be replaced if it has the same metric.
		if err := p.RouteReplace(kernelRoute(link, r, a.RouteMetric)); err != nil {
			return fmt.Errorf("interface %s: add route %s: %w", a.IfName, r, err)
		}
	}
	return nil
}

// SetNeighbor adds the MAC address of addr to the pod's neighbor table, as if its kernel had just resolved it.
func (p *Netns) SetNeighbor(ifname string, addr netip.Addr, hw net.HardwareAddr) error {
	link, err := p.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("interface %s: %w", ifname, err)
	}
	n := &netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_REACHABLE, IP: addr.AsSlice(), HardwareAddr: hw}
	if err := p.NeighSet(n); err != nil {
		return fmt.Errorf("set neighbor %s of %s: %w", addr, ifname, err)
	}
	return nil
}

func kernelRoute(link netlink.Link, r dhcp.Route, metric int) *netlink.Route {
	n := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: netdev.IPNet(r.Dst), Scope: netlink.SCOPE_LINK, Protocol: unix.RTPROT_DHCP, Priority: metric}
	if r.Gateway.IsValid() {
		n.Gw, n.Scope = r.Gateway.AsSlice(), netlink.SCOPE_UNIVERSE
	}
	return n
}

// routes returns the routes in a pod's main table, of one address family.
func (p *Netns) routes(family int) (routes []netlink.Route, err error) {
	routes, err = nldump.Retry(func() ([]netlink.Route, error) { return p.RouteList(nil, family) })
	if err != nil {
		return nil, fmt.Errorf("routes of %s: %w", p.Path(), err)
	}
	return routes, nil
}

// otherRoutes returns the IPv4 networks to which a pod's main table has routes through other interfaces than ifname.
func (p *Netns) otherRoutes(ifname string) (map[netip.Prefix]bool, error) {
	link, err := p.LinkByName(ifname)
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", ifname, err)
	}
	routes, err := p.routes(netlink.FAMILY_V4)
	if err != nil {
		return nil, err
	}
	out := map[netip.Prefix]bool{}
	for _, r := range routes {
		if r.LinkIndex == link.Attrs().Index || r.Dst == nil {
			continue
		}
		if dst, ok := netdev.PrefixFrom(*r.Dst); ok {
			out[dst.Masked()] = true
		}
	}
	return out, nil
}

// RemoveAddr removes a lease's address from an interface. It succeeds if the address is gone already.
func (p *Netns) RemoveAddr(ifname string, lease dhcp.Lease) error {
	link, err := p.LinkByName(ifname)
	if err == nil {
		err = p.AddrDel(link, &netlink.Addr{IPNet: netdev.IPNet(lease.Addr)})
	}
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil // it is gone already
	}
	if err != nil {
		return fmt.Errorf("remove address %s from %s: %w", lease.Addr, ifname, err)
	}
	return nil
}

// Addresses returns the IPv4 addresses of an attachment's interface.
func Addresses(a state.Attachment) ([]netip.Prefix, error) {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return nil, err
	}
	defer netns.Close()
	link, err := netns.LinkByName(a.IfName)
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	addrs, err := netns.AddrList(link, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("addresses of interface %s: %w", a.IfName, err)
	}
	var out []netip.Prefix
	for _, addr := range addrs {
		if p, ok := netdev.PrefixFrom(*addr.IPNet); ok {
			out = append(out, p)
		}
	}
	return out, nil
}

// Reconfigure replaces one lease by another on the pod's interface, and keeps what later plugins have set up. now is
// the zero Lease if the old one has ended. It returns the new lease's routes, and its omitted routes if they differ
// from the old lease's. The new address lasts until end. save stores the attachment's Snapshot.
func Reconfigure(a state.Attachment, old, now dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) (routes []dhcp.Route, omitted []string, err error) {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return nil, nil, err
	}
	defer netns.Close()
	link, err := netns.LinkByName(a.IfName)
	if err != nil {
		return nil, nil, fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	kept, err := netns.otherRoutes(a.IfName)
	if err != nil {
		return nil, nil, err
	}
	before, omittedBefore := attachmentRoutes(a, old, kept)
	routes, omitted = attachmentRoutes(a, now, kept)
	if err := netns.leasedInterface(a, link, end, save).Change(leaseSettings(a, old, before), leaseSettings(a, now, routes)); err != nil {
		return nil, nil, fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	if slices.Equal(omitted, omittedBefore) {
		omitted = nil
	}
	return routes, omitted, nil
}

// RestoreAddress puts a lease's address back on the pod's interface if it is missing, with the routes that the
// interface had at the last call or SaveRoutes. The address lasts until end. save stores the attachment's Snapshot.
func RestoreAddress(a state.Attachment, lease dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) (restored bool, err error) {
	netns, err := OpenNetns(a.Netns)
	if IsNetnsGone(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer netns.Close()
	link, err := netdev.FindLink(netns.LinkByName, a.IfName)
	if err != nil || link == nil {
		return false, err
	}
	routes, _, err := netns.RoutesFor(a, lease)
	if err != nil {
		return false, err
	}
	restored, err = netns.leasedInterface(a, link, end, save).Refresh(leaseSettings(a, lease, routes))
	if err != nil {
		return false, fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	return restored, nil
}

func (p *Netns) leasedInterface(a state.Attachment, link netlink.Link, end time.Time, save func(*ifconfig.Snapshot) error) *ifconfig.Interface {
	return &ifconfig.Interface{Handle: p.Handle, Link: link, Policy: routePolicy(a), End: end, Saved: a.Snapshot, Save: save}
}

func routePolicy(a state.Attachment) ifconfig.Policy {
	return ifconfig.Policy{Metric: a.RouteMetric, Protocol: unix.RTPROT_DHCP}
}

// leaseSettings returns what a lease puts on an attachment's interface.
func leaseSettings(a state.Attachment, lease dhcp.Lease, routes []dhcp.Route) ifconfig.Lease {
	return ifconfig.Lease{Addr: lease.Addr, Gateway: lease.Gateway, Routes: ifconfig.LeaseRoutes(routes), MTU: state.PodMTU(a.MTU, lease.MTU)}
}
