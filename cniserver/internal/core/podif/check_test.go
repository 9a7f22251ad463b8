// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestServesSubnet(t *testing.T) {
	const own, other = 3, 4
	for name, test := range map[string]struct {
		dst        string
		link, kind int
		want       bool
	}{
		"the kernel's":        {"10.1.192.0/24", own, unix.RTN_UNICAST, true},
		"on a second NIC":     {"10.1.192.0/24", other, unix.RTN_UNICAST, true},
		"wider":               {"10.0.0.0/8", own, unix.RTN_UNICAST, true},
		"the cluster's":       {"10.0.0.0/8", other, unix.RTN_UNICAST, false},
		"default":             {"0.0.0.0/0", own, unix.RTN_UNICAST, false},
		"only to the gateway": {"10.1.192.1/32", own, unix.RTN_UNICAST, false},
		"blackhole":           {"10.1.192.0/24", 0, unix.RTN_BLACKHOLE, false},
	} {
		_, dst, err := net.ParseCIDR(test.dst)
		if err != nil {
			t.Fatal(err)
		}
		route := netlink.Route{Dst: dst, LinkIndex: test.link, Type: test.kind, Table: 100}
		if got := servesSubnet(route, own, netip.MustParsePrefix("10.1.192.0/24")); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestLeadsOutOf(t *testing.T) {
	for _, test := range []struct {
		dst, gateway string
		want         bool
	}{
		{"0.0.0.0/0", "10.50.1.1", true},
		{"10.1.192.0/24", "10.50.1.1", true},
		{"10.50.0.0/15", "10.50.1.1", true},
		{"10.50.0.0/16", "10.50.1.1", false},
		{"10.50.1.0/24", "", false},
		{"0.0.0.0/0", "10.244.0.1", false},
	} {
		_, dst, err := net.ParseCIDR(test.dst)
		if err != nil {
			t.Fatal(err)
		}
		if got := leadsOutOf(netip.MustParsePrefix("10.50.0.0/16"), netlink.Route{Dst: dst, Gw: net.ParseIP(test.gateway)}); got != test.want {
			t.Errorf("%s via %q: got %v, want %v", test.dst, test.gateway, got, test.want)
		}
	}
}
