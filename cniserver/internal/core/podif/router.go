// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
)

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
