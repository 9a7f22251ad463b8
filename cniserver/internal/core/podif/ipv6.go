// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// KernelHasIPv6 reports whether the node's kernel has IPv6.
func KernelHasIPv6() bool {
	_, err := os.Stat(filepath.Join(netdev.Sysctls(), "ipv6"))
	return err == nil
}

// announcedMetric is the metric of a default route that a router has announced, if the network's
// configuration names none. It is lower than those that the kernel and CNI plugins use by default,
// because the pod has asked for this route.
const announcedMetric = 512

// sysctl is a setting of the kernel for IPv6 on an interface. An optional one isn't in every kernel, or may be
// read-only in the daemon's container.
type sysctl struct {
	name, value string
	optional    bool
}

// ipv6Settings returns the sysctls that make the kernel generate addresses for a pod's interface from what routers
// announce (RFC 4861, 4862), once it is up. They derive from the MAC address, and there are no temporary ones, so that
// they can be published to OVN. These settings override what the container runtime has set for all interfaces. The
// kernel takes a default route from routers only if the pod asks for one. Without IPv6 on the network, and on an
// interface that leads to a guest, it ignores routers.
func ipv6Settings(a state.Attachment) []sysctl {
	if a.IPv6 == nil || a.IsVM() {
		return []sysctl{{"accept_ra", "0", true}}
	}
	defaultRoute, autoconf := "0", "1"
	if a.DefaultRoute {
		defaultRoute = "1"
	}
	if a.IPv6.Mode == podnet.IPv6DHCP {
		autoconf = "0"
	}
	return []sysctl{
		{"addr_gen_mode", "0", false},
		{"use_tempaddr", "0", false},
		{"accept_ra", "2", false}, // even if the pod forwards packets
		{"accept_ra_pinfo", "1", false},
		{"accept_ra_rt_info_max_plen", "0", true}, // no routes to other networks
		{"autoconf", autoconf, false},
		{"accept_ra_defrtr", defaultRoute, false},
		{"ra_defrtr_metric", strconv.Itoa(cmp.Or(a.RouteMetric, announcedMetric)), true},
		{"disable_ipv6", "0", false},
	}
}

// configureIPv6 applies ipv6Settings to an attachment's interface.
func (p *Netns) configureIPv6(a state.Attachment) error {
	return p.Do(func(ns.NetNS) error {
		for _, s := range ipv6Settings(a) {
			err := os.WriteFile(filepath.Join(netdev.Sysctls(), "ipv6/conf", a.IfName, s.name), []byte(s.value), 0)
			if s.optional && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EROFS)) {
				continue
			}
			if err != nil {
				// Error: set up IPv6 on interface …: read-only file system
				// Remedy: Mount the node's `/proc/sys/net` at `/host/proc/sys/net` in the node daemon's container.
				return fmt.Errorf("set up IPv6 on interface %s: %w", a.IfName, err)
			}
		}
		return nil
	})
}

// ReadIPv6 reads the IPv6 state of an attachment's interface. leased is its DHCPv6 address, if it has one.
func (p *Netns) ReadIPv6(a state.Attachment, link netlink.Link, leased netip.Prefix) (*state.IPv6, error) {
	addrs, err := p.AddrList(link, netlink.FAMILY_V6)
	if err != nil {
		return nil, fmt.Errorf("IPv6 addresses of interface %s: %w", a.IfName, err)
	}
	out := &state.IPv6{Mode: a.IPv6.Mode}
	for _, found := range addrs {
		if addr, ok := netdev.PrefixFrom(*found.IPNet); ok {
			addAddrIfTrusted(out, addr, found.Flags, a.HardwareAddr(), leased)
		}
	}
	slices.SortFunc(out.Addrs, netip.Prefix.Compare)
	out.Addrs = out.Addrs[:min(len(out.Addrs), state.MaxIPv6)]
	out.Gateways, out.Prefixes, err = p.readAnnouncedRoutes(link)
	return out, err
}

// IsUp reports whether an interface exists and is up. The kernel removes its IPv6 addresses when it goes down.
func (p *Netns) IsUp(ifname string) bool {
	link, err := p.LinkByName(ifname)
	return err == nil && link.Attrs().Flags&net.FlagUp != 0
}

// addAddrIfTrusted adds an address of the pod's interface, with its kernel flags, to i. Any process that may configure the
// interface can add any address, and claim that a router has announced the prefix. So only two kinds are trusted: the
// leased address, and, unless the mode is DHCP, those derived from the MAC address, which no other host on the link can have.
// The caller has to check that their prefixes are the link's.
func addAddrIfTrusted(i *state.IPv6, addr netip.Prefix, flags int, mac net.HardwareAddr, leased netip.Prefix) {
	linkLocal := addr.Addr().IsLinkLocalUnicast()
	switch {
	case addr == leased:
		i.Addrs = append(i.Addrs, addr)
	case addr.Bits() != 64 || !IsEUI64(addr.Addr(), mac) || i.Mode == podnet.IPv6DHCP && !linkLocal:
	case flags&unix.IFA_F_DADFAILED != 0:
		i.Duplicates = append(i.Duplicates, addr.Addr())
	case flags&unix.IFA_F_TENTATIVE == 0 && !linkLocal:
		i.Addrs = append(i.Addrs, addr)
	}
}

// IsEUI64 reports whether an address is the one that an interface derives from its MAC address.
func IsEUI64(addr netip.Addr, mac net.HardwareAddr) bool {
	return addr.Is6() && addr == podnet.FromMAC(netip.PrefixFrom(addr, 64), mac)
}

// AddLeasedAddr puts a leased address on an interface, if that exists. The address lasts until end: see EndOf.
func (p *Netns) AddLeasedAddr(ifname string, addr netip.Prefix, end time.Time) error {
	link, err := netdev.FindLink(p.LinkByName, ifname)
	if link == nil || err != nil {
		return err
	}
	return ifconfig.SetAddr(p.Handle, link, addr, end)
}

// RemoveRogueRoutes removes the routes by which a host that announces prefixes could get traffic that is meant for
// other networks.
func (p *Netns) RemoveRogueRoutes(link netlink.Link, leasedAddr netip.Addr) error {
	routes, err := p.routes(netlink.FAMILY_V6)
	if err != nil {
		return err
	}
	var failed error
	for _, r := range rogueRoutes(routes, link.Attrs().Index, leasedAddr) {
		if err := p.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			failed = errors.Join(failed, fmt.Errorf("remove route to %s on %s: %w", r.Dst, link.Attrs().Name, err))
		}
	}
	return failed
}

// rogueRoutes returns the routes to remove among those that the kernel has made from on-link prefixes of an interface.
// These are routes with a prefix shorter than /64, routes with a longer prefix that doesn't contain leasedAddr, and
// routes within a route of another interface. leasedAddr is the zero Addr until a lease is acquired, and then any
// longer prefix is accepted.
func rogueRoutes(routes []netlink.Route, link int, leasedAddr netip.Addr) (out []netlink.Route) {
	kept := map[netip.Prefix]bool{}
	for _, r := range routes {
		// If the kernel has made two equal routes, the first stays in use.
		if dst, ok := routeDestination(r); ok && r.LinkIndex != link && isRoutable(dst) && (r.Protocol != unix.RTPROT_KERNEL || dst.Bits() != 64) {
			kept[dst.Masked()] = true
		}
	}
	for _, r := range routes {
		dst, ok := routeDestination(r)
		if !ok || r.LinkIndex != link || r.Gw != nil || r.Protocol != unix.RTPROT_KERNEL || !isRoutable(dst) {
			continue
		}
		if dst.Bits() < 64 || dst.Bits() > 64 && leasedAddr.IsValid() && !dst.Contains(leasedAddr) || isRoutedElsewhere(dst, kept) {
			out = append(out, r)
		}
	}
	return out
}

// RouterFlags returns the DHCPv6 flags of the router advertisements on an interface, which the kernel remembers:
// RAManaged if DHCPv6 provides addresses, and RAOther if it provides other configuration (the flags M and O of RFC
// 4861, 4.2).
func (p *Netns) RouterFlags(link netlink.Link) (uint32, error) {
	var replies [][]byte
	err := p.Do(func(ns.NetNS) (err error) {
		request := nl.NewNetlinkRequest(unix.RTM_GETLINK, 0)
		message := nl.NewIfInfomsg(unix.AF_UNSPEC)
		message.Index = int32(link.Attrs().Index)
		request.AddData(message)
		replies, err = request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
		return err
	})
	if err != nil || len(replies) == 0 {
		return 0, fmt.Errorf("read router flags of interface %s: %w", link.Attrs().Name, cmp.Or(err, errors.New("no answer")))
	}
	return parseRouterFlags(replies[0]), nil
}

// These constants locate the flags M and O in an interface's netlink attributes (linux/if_link.h, and net/if_inet6.h of
// the kernel).
const (
	attributeType  = 0x3fff // NLA_TYPE_MASK
	linkInet6Flags = 1      // IFLA_INET6_FLAGS
)

// Flags that RouterFlags returns.
const (
	RAManaged = 0x40 // IF_RA_MANAGED
	RAOther   = 0x80 // IF_RA_OTHERCONF
)

func parseRouterFlags(link []byte) uint32 {
	at := link[min(len(link), unix.SizeofIfInfomsg):]
	for _, kind := range []uint16{unix.IFLA_AF_SPEC, unix.AF_INET6, linkInet6Flags} {
		attrs, err := nl.ParseRouteAttr(at)
		if err != nil {
			return 0
		}
		i := slices.IndexFunc(attrs, func(a syscall.NetlinkRouteAttr) bool { return a.Attr.Type&attributeType == kind })
		if i < 0 {
			return 0
		}
		at = attrs[i].Value
	}
	if len(at) != 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(at) & (RAManaged | RAOther)
}

// readAnnouncedRoutes returns the next hops of an interface's IPv6 default routes, and the prefixes that are on the link.
func (p *Netns) readAnnouncedRoutes(link netlink.Link) (gateways []netip.Addr, prefixes []netip.Prefix, err error) {
	routes, err := p.routes(netlink.FAMILY_V6)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range routes {
		dst, ok := routeDestination(r)
		if !ok || r.LinkIndex != link.Attrs().Index {
			continue
		}
		if dst.Bits() == 64 && r.Gw == nil && r.Protocol == unix.RTPROT_KERNEL && isRoutable(dst) && len(prefixes) < state.MaxIPv6 {
			prefixes = append(prefixes, dst)
		}
		if gw, ok := netip.AddrFromSlice(r.Gw); ok && dst.Bits() == 0 && !slices.Contains(gateways, gw) && len(gateways) < state.MaxIPv6 {
			gateways = append(gateways, gw)
		}
	}
	slices.SortFunc(gateways, netip.Addr.Compare)
	slices.SortFunc(prefixes, netip.Prefix.Compare)
	return gateways, slices.Compact(prefixes), nil
}

// routeDestination returns where a route leads to, and false if that is no IPv6 prefix.
func routeDestination(r netlink.Route) (netip.Prefix, bool) {
	if r.Dst == nil {
		return netip.PrefixFrom(netip.IPv6Unspecified(), 0), true
	}
	dst, ok := netdev.PrefixFrom(*r.Dst)
	return dst, ok && dst.IsValid() && dst.Addr().Is6()
}

// Router returns the link-local address of an IPv6 router that the pod's kernel knows on an interface, or the zero Addr
// if there is none. The kernel notes the sender of each advertisement as a neighbor, even if it takes no default route
// from it.
func (p *Netns) Router(ifname string) (netip.Addr, error) {
	link, err := p.LinkByName(ifname)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("interface %s: %w", ifname, err)
	}
	neighbors, err := nldump.Retry(func() ([]netlink.Neigh, error) { return p.NeighList(link.Attrs().Index, netlink.FAMILY_V6) })
	if err != nil {
		return netip.Addr{}, fmt.Errorf("neighbors of interface %s: %w", ifname, err)
	}
	for _, n := range neighbors {
		if addr, ok := netip.AddrFromSlice(n.IP); ok && n.Flags&netlink.NTF_ROUTER != 0 && addr.IsLinkLocalUnicast() {
			return addr, nil
		}
	}
	return netip.Addr{}, nil
}

// ReachabilityTarget returns the address and the next hop with which dhcp.Reach tests a plain pod's port. They come from its IPv4
// lease. Without IPv4, they are its first IPv6 address and a router, if it has them.
func (p *Netns) ReachabilityTarget(a state.Attachment, lease dhcp.Lease) (dhcp.Lease, error) {
	if a.HasIPv4() || a.LacksIPv6() {
		return lease, nil
	}
	router, err := p.Router(a.IfName)
	return dhcp.Lease{Addr: a.IPv6.Addrs[0], Gateway: router}, err
}
