// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"net/netip"
	"slices"
)

// Reserved returns the addresses that no workload can get, such as the gateways'.
func (all Ranges) Reserved() (reserved []netip.Addr) {
	for _, r := range all {
		reserved = append(reserved, r.reserved()...)
	}
	return slices.DeleteFunc(reserved, all.isGrantedGateway)
}

// Size returns the number of distinct addresses in the ranges.
func (all Ranges) Size() (n int64) {
	for _, r := range all.disjoint() {
		n += r.size()
	}
	return n
}

// Count returns how many of some sorted, distinct addresses are in the ranges.
func (all Ranges) Count(addrs []netip.Addr) (n int64) {
	for _, r := range all.disjoint() {
		from, _ := slices.BinarySearchFunc(addrs, r.First, netip.Addr.Compare)
		to, _ := slices.BinarySearchFunc(addrs, r.Last.Next(), netip.Addr.Compare)
		n += int64(to - from)
	}
	return n
}

// disjoint returns ranges with the same addresses that don't overlap.
func (all Ranges) disjoint() (out Ranges) {
	var next netip.Addr // the first address above those in out
	for _, r := range slices.SortedFunc(slices.Values(all), func(a, b Range) int { return a.First.Compare(b.First) }) {
		if r.Last.Less(next) {
			continue
		}
		if r.First.Less(next) {
			r.First = next
		}
		out = append(out, r)
		next = r.Last.Next()
	}
	return out
}
