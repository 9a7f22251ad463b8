// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package granttext

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ForAdoption returns the grant that lets a NIC adopt an address in addition to those that it has. leased is the NIC's lease,
// and offer may be nil. ok is false if no grant would help.
func ForAdoption(network, namespace string, addr netip.Addr, leased netip.Prefix, offer *podnet.Adoption) (p Proposal, ok bool) {
	p = Proposal{Network: network, Namespace: namespace, Addrs: []netip.Addr{addr}, Adoption: true, AddressesPerNIC: 1}
	p.Subnets = SubnetsOf(append(offer.Addrs(), leased))
	for _, adopted := range offer.Addrs() {
		if adopted.Addr().Is6() == addr.Is6() {
			p.AddressesPerNIC++
		}
	}
	_, isOpen := offer.RangeOf(addr)
	return p, !isOpen && !isGatewayIn(offer, addr) && p.AddressesPerNIC <= podnet.MaxAdoptedPerFamily
}

func isGatewayIn(offer *podnet.Adoption, addr netip.Addr) bool {
	return offer != nil && slices.ContainsFunc(offer.Ranges, func(r podnet.AdoptionRange) bool { return r.Gateway == addr })
}

// SubnetsOf returns the subnets of the link that an attachment's addresses show.
func SubnetsOf(own []netip.Prefix) (subnets []netip.Prefix) {
	for _, p := range own {
		if p.Addr().IsGlobalUnicast() && !podnet.SubnetOf(p).IsSingleIP() {
			subnets = append(subnets, podnet.SubnetOf(p))
		}
	}
	return subnets
}
