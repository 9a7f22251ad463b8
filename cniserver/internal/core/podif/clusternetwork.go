// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

const (
	// clusterInterface is what container runtimes call a pod's interface on its default network. KubeVirt's binding
	// "masquerade" puts the guest behind masqueradeBridge, with the address after the bridge's.
	clusterInterface, masqueradeBridge = "eth0", "k6t-eth0"
	// A route with fewer than minClusterBits stands for the default route.
	minClusterBits = 8
	// maxClusterItems limits each list, since the pod may control its interface.
	maxClusterItems = 32
)

// ClusterNetwork returns a workload's addresses on the cluster network, and the prefixes that its pod routes there. others are
// the pod's other attachments. It returns nothing if the pod's default network is one of ours.
func ClusterNetwork(a state.Attachment, others []state.Attachment) (own []netip.Addr, prefixes []netip.Prefix, err error) {
	isDefault := func(a state.Attachment) bool { return a.IfName == clusterInterface }
	if isDefault(a) || slices.ContainsFunc(others, isDefault) {
		return nil, nil, nil
	}
	err = WithNetns(a, func(pod *Netns) error {
		addrs, routed, err := pod.addressesAndRoutes(clusterInterface)
		gateways, _, bridgeErr := pod.addressesAndRoutes(masqueradeBridge)
		for _, addr := range addrs {
			own = append(own, addr.Addr())
		}
		for _, gateway := range gateways {
			own = append(own, gateway.Addr().Next())
		}
		prefixes = slices.Concat(addrs, routed)
		return errors.Join(err, bridgeErr)
	})
	return own[:min(len(own), maxClusterItems)], prefixes[:min(len(prefixes), maxClusterItems)], err
}

// addressesAndRoutes returns the global addresses of an interface, which may be missing, and the destinations of its routes.
func (p *Netns) addressesAndRoutes(name string) (addrs, routed []netip.Prefix, err error) {
	link, err := p.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	with := func(list []netip.Prefix, text string) []netip.Prefix {
		if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Addr().IsGlobalUnicast() && prefix.Bits() >= minClusterBits {
			return append(list, prefix)
		}
		return list
	}
	assigned, addrErr := p.AddrList(link, netlink.FAMILY_ALL)
	for _, addr := range assigned {
		addrs = with(addrs, addr.IPNet.String())
	}
	routes, routeErr := p.RouteList(link, netlink.FAMILY_ALL)
	for _, route := range routes {
		routed = with(routed, route.Dst.String())
	}
	return addrs, routed, errors.Join(addrErr, routeErr)
}
