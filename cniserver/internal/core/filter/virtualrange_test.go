// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables/expr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// virtualRange returns consecutive virtual IPs of one owner.
func virtualRange(mac, first string, size int) (list portaddr.List) {
	for a := netip.MustParseAddr(first); len(list) < size; a = a.Next() {
		list = append(list, portaddr.Address{Prefix: netip.PrefixFrom(a, a.BitLen()), MAC: mac, Source: portaddr.Virtual, Phase: portaddr.Confirmed})
	}
	return list
}

func TestRangeNeedsNoMoreRulesThanAddress(t *testing.T) {
	var a state.Attachment
	a.MAC = "02:00:00:00:00:01"
	a.Watched = &state.GuestPort{}
	for name, rulesFor := range map[string]func(portaddr.List) [][]expr.Any{
		"source filter": func(l portaddr.List) [][]expr.Any { return sourceFilterRules(a, netip.Prefix{}, l.Addrs()...) },
		"detour":        func(l portaddr.List) [][]expr.Any { return detourRules(a, a, l) },
		"ARP answers":   func(l portaddr.List) [][]expr.Any { return answerAsOwner(a, l) },
	} {
		want := len(rulesFor(virtualRange(a.MAC, "10.0.0.1", 1)))
		if got := len(rulesFor(virtualRange(a.MAC, "10.0.0.1", podnet.MaxVirtualAddrs))); got != want {
			t.Errorf("%s: %d rules, want %d", name, got, want)
		}
	}
}

func TestRangeEndsWithItsOwner(t *testing.T) {
	list := slices.Concat(virtualRange("02:00:00:00:00:01", "10.0.0.1", 64), virtualRange("02:00:00:00:00:02", "10.0.0.65", 1))
	var got []string
	for _, s := range spansByOwner(list) {
		got = append(got, fmt.Sprint(s.owner, s.Span))
	}
	if want := []string{"02:00:00:00:00:01 10.0.0.1-10.0.0.64", "02:00:00:00:00:02 10.0.0.65"}; !slices.Equal(got, want) {
		t.Errorf("got the spans %q, want %q", got, want)
	}
}

func TestRangeRaisesNeighborBurst(t *testing.T) {
	var a state.Attachment
	a.IPv6 = &state.IPv6{}
	a.Static = &podnet.Static{Virtual: virtualRange("", "2001:db8::1", 512).Addrs(), Grant: &podnet.Grant{}}
	var bursts []uint32
	for _, e := range slices.Concat(rateLimitRules(a)...) {
		if limit, ok := e.(*expr.Limit); ok {
			bursts = append(bursts, limit.Burst)
		}
	}
	if want := []uint32{dhcpLimit.burst, 6120, 6120, 6120, 6120, 6120}; !slices.Equal(bursts, want) {
		t.Errorf("the bursts of DHCP, ARP, solicitations and the three kinds of advertisements are %v, want %v", bursts, want)
	}
}
