// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nodesubnet

import (
	"cmp"
	"net/netip"
	"slices"
)

// Lease is what the lease of a pod says about the subnet of its node. It is the same for all pods that one scope serves.
type Lease struct {
	Node string
	// Subnet is the zero Prefix for a pod that runs without an address at the moment.
	Subnet  netip.Prefix
	Gateway netip.Addr
}

// LeaseOf returns the Lease of a pod. If the server has sent no netmask, the smallest subnet in which the gateway has the first
// address stands in for it.
func LeaseOf(node string, addr netip.Prefix, gateway netip.Addr) Lease {
	if addr.IsSingleIP() && gateway.Is4() {
		for bits := maxBits; bits > 0; bits-- {
			if subnet, _ := addr.Addr().Prefix(bits); subnet.Addr().Next() == gateway {
				return Lease{node, subnet, gateway}
			}
		}
	}
	return Lease{node, addr.Masked(), gateway}
}

// maxBits is the prefix length of the smallest subnet that has room for a router and a pod.
const maxBits = 30

// MayBeNodeSubnetIn reports whether a node of a network with these subnets could have the lease's subnet.
func (l Lease) MayBeNodeSubnetIn(whole netip.Prefix) bool {
	return whole.Contains(l.Subnet.Addr()) && l.Subnet.Bits() > whole.Bits() && l.Subnet.Bits() <= maxBits
}

// usedPartOf returns what a node's pods use of a listed subnet, or the zero Prefix if they can't run with it. The widest leases must
// come first.
//
// An ADD checks the netmask, but a renewal may bring a wrong one. The gateway then shows which subnet is meant.
func usedPartOf(listed, whole netip.Prefix, leases []Lease) netip.Prefix {
	for _, l := range leases {
		if l.Subnet.Addr() != listed.Addr() || !l.MayBeNodeSubnetIn(whole) {
			continue
		}
		if !IsSameOrGrown(l.Subnet, listed) {
			return netip.Prefix{}
		}
		return l.Subnet
	}
	if slices.ContainsFunc(leases, func(l Lease) bool { return l.Gateway == listed.Addr().Next() && l.Subnet.Overlaps(listed) }) {
		return listed
	}
	return netip.Prefix{}
}

// reserveForLeases takes the subnets that pods use, and returns them by node. Those that a NAD still lists for the node go first,
// so that an address from a wrong scope displaces no other pod.
func reserveForLeases(taken *allocation, whole netip.Prefix, lists []List, leases []Lease) map[string]netip.Prefix {
	leases = slices.SortedFunc(slices.Values(leases), func(a, b Lease) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), a.Subnet.Bits()-b.Subnet.Bits(), a.Subnet.Addr().Compare(b.Subnet.Addr()))
	})
	byNode := map[string][]Lease{}
	for _, l := range leases {
		byNode[l.Node] = append(byNode[l.Node], l)
	}
	reserved := map[string]netip.Prefix{}
	reserve := func(node string, subnet netip.Prefix) {
		if !subnet.IsValid() || reserved[node].IsValid() {
			return
		}
		if _, ok := taken.take(node, subnet); ok {
			reserved[node] = subnet
		}
	}
	for _, list := range lists {
		for _, item := range list.Items {
			if item.Err == nil {
				reserve(item.Node, usedPartOf(item.Subnet, whole, byNode[item.Node]))
			}
		}
	}
	for _, l := range leases {
		if l.MayBeNodeSubnetIn(whole) {
			reserve(l.Node, l.Subnet)
		}
	}
	return reserved
}
