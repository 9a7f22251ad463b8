// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func parsePrefixList(list string) (out []netip.Prefix) {
	for text := range strings.FieldsSeq(list) {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

func TestForwardable(t *testing.T) {
	for _, c := range []struct{ routed, onLink, also, want string }{
		{"172.17.0.0/16", "10.1.0.0/24", "", "[172.17.0.0/16]"},
		{"10.1.0.0/24 10.1.0.0/22 10.1.3.0/24", "10.1.0.0/24", "", "[10.1.1.0/24 10.1.2.0/23]"},
		{"10.1.0.0/22", "10.1.0.0/24", "10.1.2.77/24", "[10.1.1.0/24 10.1.3.0/24]"},
		{"10.1.0.0/24", "10.0.0.0/8", "", "[]"},
		{"126.0.0.0/7 2001:db8::/63", "10.1.0.0/24 2001:db8::/64", "", "[126.0.0.0/8 2001:db8:0:1::/64]"},
	} {
		grant := ApplianceGrant{Privileges{RoutedPrefixes: parsePrefixList(c.routed)}, parsePrefixList(c.onLink)}
		if got := fmt.Sprint(grant.Forwardable(parsePrefixList(c.also)...)); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// FuzzForwardable checks that a router of all addresses can forward exactly those that are neither on the link nor never routed.
func FuzzForwardable(f *testing.F) {
	for _, a := range []string{"10.1.0.255", "10.1.1.0", "0.0.0.0", "169.254.1.1", "255.255.255.255"} {
		f.Add("10.1.0.0/24", a)
	}
	for _, a := range []string{"2001:db8::1", "2001:db8:0:1::", "64:ff9b::1", "::", "fe80::1", "fd00::1"} {
		f.Add("2001:db8::/64", a)
	}
	f.Fuzz(func(t *testing.T, subnetText, addrText string) {
		subnet, subnetErr := netip.ParsePrefix(subnetText)
		addr, addrErr := netip.ParseAddr(addrText)
		if subnetErr != nil || addrErr != nil || addr.Zone() != "" {
			return
		}
		grant := ApplianceGrant{Privileges: Privileges{RoutedPrefixes: parsePrefixList("0.0.0.0/0 ::/0")}}
		has := func(p netip.Prefix) bool { return p.Contains(addr) }
		want := !has(subnet) && !slices.ContainsFunc(neverRouted(), has)
		if got := slices.ContainsFunc(grant.Forwardable(subnet), has); got != want {
			t.Errorf("%s is forwardable beside %s: got %t, want %t", addr, subnet, got, want)
		}
	})
}

func TestPrivilegesInEntry(t *testing.T) {
	for _, c := range []struct{ static, want string }{
		{`"appliance":{"all":true},"grant":{"appliance":{"routed_prefixes":["0.0.0.0/0"],"on_link":["10.1.0.0/24"]}}`, "{{[0.0.0.0/0] [] 0 []} [10.1.0.0/24]} false <nil>"},
		{`"appliance":{"stations":2}`, "{{[] [] 0 []} []} false <nil>"},
		{`"appliance":{"stations":2},"grant":{}`, "{{[] [] 0 []} []} true <nil>"},
		{`"grant":{"appliance":{"stations":2}}`, "{{[] [] 0 []} []} false <nil>"},
		{`"appliance":{"all":true},"grant":{"appliance":{"routed_prefixes":["::/0"],"on_link":["10.1.0.0/24"]}}`, "without a subnet of its family"},
		{`"appliance":{"all":true},"grant":{"appliance":{"virtual_macs":["00:00:5e:00:01:01 0.0.0.0/0"]}}`, "is not a virtual MAC address"},
		{`"appliance":{"all":true},"grant":{"appliance":{"virtual_macs":["02:00:00:00:00:01"]}}`, "is not a virtual MAC address"},
		{`"appliance":{"routed_prefixes":["10.0.0.1/8"]}`, "begins with its first address"},
		{`"appliance":{"stations":33}`, "33 stations"},
	} {
		e, _, err := EntryIn(`{"ns/lan":{"mac_address":"02:00:00:00:00:01","static":{`+c.static+`}}}`, "ns/lan")
		if got := fmt.Sprint(e.Static.Privileges(), e.Static.LacksApplianceAnswer(), err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.static, got, c.want)
		}
	}
}
