// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package forwarding

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Sources returns the addresses from which an attachment's packets are not reported: its subnets, its virtual IPs, its
// routed prefixes, and the addresses of its stations and siblings.
// It leaves out a family in which the attachment has no settled address.
func (m *Monitor) Sources(key string) []netip.Prefix {
	a, ok := m.cfg.Attachments.Get(key)
	if !ok || a.State != state.Live || a.AwaitsMigration() {
		return nil
	}
	var subnets []netip.Prefix
	for _, addr := range m.addrsOf(a) {
		subnets = append(subnets, podnet.SubnetOf(addr))
	}
	shared := m.cfg.Attachments.SharedAddresses(a, a.MAC, m.cfg.Lease).Addrs()
	granted := slices.Concat(a.Static.Privileges().RoutedPrefixes, addrspan.PrefixesOf(a.Static.VirtualIPs()))
	for _, addr := range shared {
		granted = append(granted, netip.PrefixFrom(addr, addr.BitLen()))
	}
	granted = slices.DeleteFunc(granted, func(p netip.Prefix) bool {
		return !slices.ContainsFunc(subnets, func(subnet netip.Prefix) bool { return subnet.Addr().Is4() == p.Addr().Is4() })
	})
	return slices.Concat(subnets, granted)
}

// addrsOf returns the attachment's own addresses, except for link-local ones. It has none of IPv4 while a guest's port is
// open.
func (m *Monitor) addrsOf(a state.Attachment) []netip.Prefix {
	lease, _ := m.cfg.Lease(a)
	addrs := append([]netip.Prefix{lease.Addr}, a.Adoption.Addrs()...)
	if a.IPv6 != nil {
		addrs = append(addrs, a.IPv6.Addrs...)
	}
	open := a.GuestSetsIPv4() && a.Watched != nil && a.Watched.State.Phase != podnet.StateBound
	return slices.DeleteFunc(addrs, func(p netip.Prefix) bool { return !p.Addr().IsGlobalUnicast() || open && p.Addr().Is4() })
}

// possibleRouters returns the live attachments that may be those of routers.
func possibleRouters(all map[string]state.Attachment) (routers []state.Attachment) {
	inSandbox := map[string]int{}
	for _, a := range all {
		inSandbox[a.ContainerID]++
	}
	for _, a := range all {
		if a.State == state.Live && (inSandbox[a.ContainerID] > 1 || a.MayForward()) {
			routers = append(routers, a)
		}
	}
	return routers
}

func isPossibleRouter(a state.Attachment, all map[string]state.Attachment) bool {
	return slices.ContainsFunc(possibleRouters(all), func(router state.Attachment) bool { return router.Key() == a.Key() })
}
