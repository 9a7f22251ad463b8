// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAddresses(t *testing.T) {
	asks := func(a string) Sighting { return Neighbor{Addr: addr(a), Tentative: true} }
	uses := func(a string) Sighting { return Neighbor{Addr: addr(a)} }
	taken := func(a string) Sighting { return Taken{addr(a)} }
	const wait = claimTime
	for _, c := range []struct {
		name string
		own  string
		seen []any // sightings, and the times between them
		want string
		// asked are the addresses to ask for in the guest's name. refused are those that the guest can't have.
		asked, refused string
	}{
		{name: "asks, and nobody answers", seen: []any{asks("2001:db8::7"), wait}, want: "2001:db8::7"},
		{name: "asks, and others have a moment", seen: []any{asks("2001:db8::7"), wait - 1}},
		{name: "another has it", seen: []any{asks("2001:db8::7"), wait / 2, taken("2001:db8::7"), wait}, refused: "2001:db8::7"},
		{name: "another has another one", seen: []any{asks("2001:db8::7"), taken("2001:db8::8"), wait}, want: "2001:db8::7"},
		{name: "a link-local address like any other", seen: []any{asks("fe80::7"), wait}, want: "fe80::7"},
		{name: "the router's", seen: []any{asks("fe80::1"), taken("fe80::1"), wait}, refused: "fe80::1"},
		{name: "that of the MAC address, which needs no telling", seen: []any{asks("fe80::858:ff:fe00:7"), wait}},
		{name: "the global one of the MAC address", seen: []any{asks("2001:db8::858:ff:fe00:7"), wait}, want: "2001:db8::858:ff:fe00:7"},
		{name: "that of another MAC address", seen: []any{asks("2001:db8::858:ff:fe00:8"), wait}, refused: "2001:db8::858:ff:fe00:8"},
		{name: "that of any router in a subnet", seen: []any{asks("2001:db8::"), wait}},
		{name: "nobody's", seen: []any{asks("::"), asks("::1"), asks("ff02::1"), asks("::ffff:192.0.2.1"), wait}},
		{name: "the answer may have been missed", seen: []any{Neighbor{Addr: addr("2001:db8::7"), Tentative: true, Unverified: true}, wait}, asked: "2001:db8::7"},
		{name: "answers were lost", seen: []any{asks("2001:db8::7"), Taken{}, wait}},
		{name: "its question was not heard", seen: []any{uses("2001:db8::7"), wait}, asked: "2001:db8::7"},
		{name: "many of its questions were not heard", seen: []any{uses("2001:db8::7"), uses("2001:db8::8"), probeInterval, uses("2001:db8::8")}, asked: "2001:db8::7 2001:db8::8"},
		{name: "uses what it is still asking for", seen: []any{asks("2001:db8::7"), uses("2001:db8::7"), wait}, want: "2001:db8::7"},
		{name: "keeps what it had", own: "2001:db8::7", seen: []any{uses("2001:db8::7"), asks("2001:db8::8"), wait}, want: "2001:db8::7 2001:db8::8"},
		{name: "another one has it later", own: "2001:db8::7 2001:db8::8", seen: []any{taken("2001:db8::7")}, want: "2001:db8::8", refused: "2001:db8::7"},
		{name: "the one that is not used goes", own: "2001:db8::1 2001:db8::2 2001:db8::3", seen: []any{uses("2001:db8::1"), uses("2001:db8::3"), asks("2001:db8::4"), wait}, want: "2001:db8::1 2001:db8::3 2001:db8::4"},
		{name: "asks for too many at once", seen: []any{asks("2001:db8::1"), asks("2001:db8::2"), asks("2001:db8::3"), asks("2001:db8::4"), wait}, want: "2001:db8::1 2001:db8::2 2001:db8::3"},
	} {
		var own, asked, refused []netip.Addr
		for _, a := range strings.Fields(c.own) {
			own = append(own, addr(a))
		}
		now, a := start(), NewAddresses(guestMAC(), 3, own)
		for _, s := range c.seen {
			if pause, ok := s.(time.Duration); ok {
				now = now.Add(pause)
				continue
			}
			v := a.See(now, s.(Sighting))
			if v.Ask.IsValid() {
				asked = append(asked, v.Ask)
			}
			if v.Refused.IsValid() {
				refused = append(refused, v.Refused)
			}
		}
		text := func(addrs []netip.Addr) string { return strings.Trim(fmt.Sprint(addrs), "[]") }
		all, next := a.Own(now)
		if text(all) != c.want || text(asked) != c.asked || text(refused) != c.refused {
			t.Errorf("%s: has %s, want %s; to be asked for %s, want %s; refused %s, want %s", c.name, all, c.want, asked, c.asked, refused, c.refused)
		}
		if later := len(a.asked) > 0; later == next.IsZero() {
			t.Errorf("%s: with %d questions open, the next look is at %v", c.name, len(a.asked), next)
		}
	}
}

// TestAddressesAreBounded checks that a guest that keeps asking for addresses has only the latest few.
func TestAddressesAreBounded(t *testing.T) {
	now, a := start(), NewAddresses(guestMAC(), 4, nil)
	var last netip.Addr
	for i := range 100 {
		last = netip.AddrFrom16([16]byte{0: 0x20, 1: 1, 15: byte(i + 1)})
		a.See(now, Neighbor{Addr: last, Tentative: true})
		now = now.Add(claimTime)
		if all, _ := a.Own(now); len(all) > 4 || !slices.Contains(all, last) {
			t.Fatalf("after %s it has %v", last, all)
		}
	}
}
