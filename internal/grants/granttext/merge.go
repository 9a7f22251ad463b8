// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package granttext

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These are the limits of one NetworkGrant.
const maxRanges, maxRoutedPrefixes, maxVirtualMACs = 64, 32, 8

// terms are the settings that apply to all of a grant. Only proposals with the same terms can share one without giving more.
type terms struct {
	network, namespace string
	// adoptedPerNIC is 0 without adoption.
	adoptedPerNIC int
	// hasPrivileges keeps privileges apart from ranges, which would limit the use of virtual MAC addresses.
	hasPrivileges bool
}

func (p Proposal) terms() terms {
	t := terms{network: p.Network, namespace: p.Namespace, hasPrivileges: !p.IsEmpty()}
	if p.Adoption {
		t.adoptedPerNIC = max(1, p.AddressesPerNIC)
	}
	return t
}

// Merge returns the fewest grants that allow what some proposals do, and nothing else. Each proposal has either addresses or
// privileges. Roles, gateways and audit mode are left out. The result doesn't depend on the order of the proposals.
func Merge(proposals []Proposal) (merged []Proposal) {
	groups := map[terms]Proposal{}
	for _, p := range withOneLimitPerAddress(proposals) {
		t := p.terms()
		sum := groups[t]
		sum.Addrs = append(sum.Addrs, p.Addrs...)
		sum.Subnets = append(sum.Subnets, p.Subnets...)
		sum.Privileges = SumOf(sum.Privileges, p.Privileges)
		groups[t] = sum
	}
	order := func(a, b terms) int {
		return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.network, b.network),
			cmp.Compare(a.adoptedPerNIC, b.adoptedPerNIC), cmp.Compare(len(groups[b].Addrs), len(groups[a].Addrs)))
	}
	for _, t := range slices.SortedFunc(maps.Keys(groups), order) {
		merged = append(merged, t.grantsFor(groups[t])...)
	}
	return merged
}

// withOneLimitPerAddress leaves an address that several guests share only in the proposals with the highest limit for a NIC,
// because of several ranges with an address only the first applies.
func withOneLimitPerAddress(proposals []Proposal) []Proposal {
	type use struct {
		network, namespace string
		addr               netip.Addr
	}
	limits := map[use]int{}
	for _, p := range proposals {
		for _, addr := range p.Addrs {
			key := use{p.Network, p.Namespace, addr}
			limits[key] = max(limits[key], p.terms().adoptedPerNIC)
		}
	}
	proposals = slices.Clone(proposals)
	for i, p := range proposals {
		proposals[i].Addrs = slices.DeleteFunc(slices.Clone(p.Addrs), func(addr netip.Addr) bool {
			return p.terms().adoptedPerNIC < limits[use{p.Network, p.Namespace, addr}]
		})
	}
	return proposals
}

// grantsFor spreads addresses and privileges over as many grants as the limits require.
func (t terms) grantsFor(sum Proposal) (grants []Proposal) {
	slices.SortFunc(sum.Subnets, func(a, b netip.Prefix) int {
		return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	subnets := slices.Compact(sum.Subnets)
	slices.SortFunc(sum.Addrs, netip.Addr.Compare)
	spans := addrspan.Of(slices.Compact(sum.Addrs))
	for len(spans)+len(sum.RoutedPrefixes)+len(sum.VirtualMACs)+sum.Stations > 0 {
		grant := Proposal{Network: t.network, Namespace: t.namespace, Adoption: t.adoptedPerNIC > 0, AddressesPerNIC: t.adoptedPerNIC, Subnets: subnets}
		for _, span := range take(&spans, maxRanges) {
			for addr := span.First; span.Contains(addr); addr = addr.Next() {
				grant.Addrs = append(grant.Addrs, addr)
			}
		}
		grant.RoutedPrefixes = take(&sum.RoutedPrefixes, maxRoutedPrefixes)
		grant.VirtualMACs = take(&sum.VirtualMACs, maxVirtualMACs)
		grant.Stations = sum.Stations
		sum.Stations = 0
		grants = append(grants, grant)
	}
	return grants
}

// take removes up to n items from the front of a list, and returns them.
func take[T any](list *[]T, n int) []T {
	taken := (*list)[:min(n, len(*list))]
	*list = (*list)[len(taken):]
	return taken
}

// SumOf returns the privileges of a workload that has both a and b.
func SumOf(a, b podnet.Privileges) podnet.Privileges {
	return podnet.Privileges{
		RoutedPrefixes: podnet.MergePrefixes(slices.Concat(a.RoutedPrefixes, b.RoutedPrefixes)),
		VirtualMACs:    slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.VirtualMACs, b.VirtualMACs)))),
		Stations:       max(a.Stations, b.Stations),
		Roles:          slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Roles, b.Roles)))),
	}
}
