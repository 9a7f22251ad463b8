// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package granttext

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"
)

// TestMergeGivesNoMore merges 500 scattered addresses of two namespaces, whose guests may adopt none, one or two.
func TestMergeGivesNoMore(t *testing.T) {
	var proposals []Proposal
	for i := range 500 {
		proposals = append(proposals, Proposal{
			Network: "lan", Namespace: []string{"a", "b"}[i%2], Adoption: i%3 > 0, AddressesPerNIC: i % 3,
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(1 + i/256), byte(i)})}, Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")},
		})
	}
	termsOf := func(all []Proposal) map[netip.Addr]terms {
		given := map[netip.Addr]terms{}
		for _, p := range all {
			if len(p.ranges()) > maxRanges {
				t.Errorf("a grant has %d ranges", len(p.ranges()))
			}
			for _, addr := range p.Addrs {
				given[addr] = p.terms()
			}
		}
		return given
	}
	merged := Merge(proposals)
	if len(merged) != 12 || !maps.Equal(termsOf(merged), termsOf(proposals)) {
		t.Errorf("got %d grants, want two for each of six groups, with the same terms: %+v", len(merged), merged)
	}
	slices.Reverse(proposals)
	if !reflect.DeepEqual(Merge(slices.Concat(proposals, proposals)), merged) {
		t.Error("the grants depend on the order or the repetition of proposals")
	}
}
