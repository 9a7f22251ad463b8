// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

func prefix(s string) netip.Prefix { return netip.MustParsePrefix(s) }
func addr(s string) netip.Addr     { return netip.MustParseAddr(s) }

func TestPodRoutes(t *testing.T) {
	everywhere := prefix("0.0.0.0/0")
	lan := func(edit func(*dhcp.Lease)) dhcp.Lease {
		l := dhcp.Lease{Addr: prefix("10.1.0.5/24"), Gateway: addr("10.1.0.1")}
		edit(&l)
		return l
	}
	static := func(dst, gateway string) dhcp.Route {
		r := dhcp.Route{Dst: prefix(dst)}
		if gateway != "" {
			r.Gateway = addr(gateway)
		}
		return r
	}
	for _, test := range []struct {
		name         string
		lease        dhcp.Lease
		defaultRoute bool
		kept         map[netip.Prefix]bool
		want         []dhcp.Route
		omitted      string // part of the reason for the first omitted route; "" if none is omitted
	}{
		{"no gateway", lan(func(l *dhcp.Lease) { l.Gateway = netip.Addr{} }), true, nil, nil, ""},
		{"a gateway is not asked for", lan(func(l *dhcp.Lease) {}), false, nil, nil, ""},
		{"a gateway is asked for", lan(func(l *dhcp.Lease) {}), true, map[netip.Prefix]bool{everywhere: true},
			[]dhcp.Route{static("0.0.0.0/0", "10.1.0.1")}, ""},
		{"static routes come without being asked for",
			lan(func(l *dhcp.Lease) {
				l.Routes = []dhcp.Route{static("10.9.0.0/16", "10.1.0.2"), static("10.8.0.0/24", "")}
			}), false, map[netip.Prefix]bool{everywhere: true},
			[]dhcp.Route{static("10.8.0.0/24", ""), static("10.9.0.0/16", "10.1.0.2")}, ""},
		{"a default route in disguise",
			lan(func(l *dhcp.Lease) {
				l.Routes = []dhcp.Route{static("0.0.0.0/2", "10.1.0.1"), static("64.0.0.0/2", "10.1.0.1"), static("128.0.0.0/2", "10.1.0.1"), static("192.0.0.0/2", "10.1.0.1")}
			}), false, nil, nil, "more than an eighth"},
		{"the pod's own routes stay",
			lan(func(l *dhcp.Lease) {
				l.Routes = []dhcp.Route{static("10.96.0.0/12", "10.1.0.1"), static("10.96.0.1/32", "10.1.0.1"), static("10.0.0.0/8", "10.1.0.1")}
			}), true, map[netip.Prefix]bool{prefix("10.96.0.0/12"): true, everywhere: true},
			[]dhcp.Route{static("10.0.0.0/8", "10.1.0.1"), static("0.0.0.0/0", "10.1.0.1")}, "10.96.0.0/12 via 10.1.0.1: the pod reaches these addresses through another interface"},
		{"what no router leads to",
			lan(func(l *dhcp.Lease) {
				l.Routes = []dhcp.Route{static("127.0.0.0/8", "10.1.0.1"), static("169.254.169.254/32", "10.1.0.1"), static("224.0.0.0/4", "10.1.0.1")}
			}), false, nil, nil, "127.0.0.0/8 via 10.1.0.1: loopback"},
		{"a next hop outside of the subnet", lan(func(l *dhcp.Lease) { l.Gateway = addr("172.30.0.1") }), true, nil, nil,
			"0.0.0.0/0 via 172.30.0.1: the gateway is outside of the subnet 10.1.0.0/24"},
		{"the same, on the link by a route that comes last", lan(func(l *dhcp.Lease) {
			l.Gateway, l.Routes = addr("172.30.0.1"), []dhcp.Route{static("10.9.0.0/16", "172.30.0.2"), static("172.30.0.0/30", "")}
		}), true, nil, []dhcp.Route{static("172.30.0.0/30", ""), static("10.9.0.0/16", "172.30.0.2"), static("0.0.0.0/0", "172.30.0.1")}, ""},
		{"the same, where another interface has that route", lan(func(l *dhcp.Lease) {
			l.Gateway, l.Routes = addr("172.30.0.1"), []dhcp.Route{static("172.30.0.1/32", "")}
		}), true, map[netip.Prefix]bool{prefix("172.30.0.0/16"): true}, nil, "172.30.0.1/32 on-link: the pod reaches these addresses through another interface"},
		{"a default route without a router", lan(func(l *dhcp.Lease) {
			l.Gateway, l.Unusable = netip.Addr{}, []dhcp.Route{static("0.0.0.0/0", "0.0.0.0")}
		}), true, nil, nil, "0.0.0.0/0 via 0.0.0.0: the gateway's address is not valid"},
		{"the same, not asked for", lan(func(l *dhcp.Lease) {
			l.Gateway, l.Unusable = netip.Addr{}, []dhcp.Route{static("0.0.0.0/0", "0.0.0.0")}
		}), false, nil, nil, ""},
		{"a next hop of an address without subnet is on the link",
			dhcp.Lease{Addr: prefix("10.1.0.5/32"), Gateway: addr("10.1.0.1"), Routes: []dhcp.Route{static("10.9.0.0/16", "10.1.0.1")}}, true, nil,
			[]dhcp.Route{static("10.1.0.1/32", ""), static("10.9.0.0/16", "10.1.0.1"), static("0.0.0.0/0", "10.1.0.1")}, ""},
		{"but not one that the pod has a route to",
			dhcp.Lease{Addr: prefix("10.1.0.5/32"), Gateway: addr("10.96.0.1")}, true, map[netip.Prefix]bool{prefix("10.96.0.0/12"): true}, nil, "the gateway through another interface"},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, omitted := podRoutes(&test.lease, test.defaultRoute, test.kept)
			if diff := cmp.Diff(test.want, got, cnitest.CmpAddrs); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if len(omitted) == 0 != (test.omitted == "") || len(omitted) > 0 && !strings.Contains(omitted[0], test.omitted) {
				t.Errorf("omitted %v, want %q", omitted, test.omitted)
			}
		})
	}
}

func TestRouteToOtherNodes(t *testing.T) {
	layer3 := state.Layer3{Subnets: prefix("10.50.0.0/16"), Router: addr("10.50.1.1")}
	own := dhcp.Route{Dst: layer3.Subnets, Gateway: layer3.Router}
	site := dhcp.Route{Dst: prefix("10.0.0.0/8"), Gateway: layer3.Router}
	servers := dhcp.Route{Dst: layer3.Subnets, Gateway: addr("10.50.1.2")}
	for name, test := range map[string]struct {
		network      state.Layer3
		leased       string
		kept         map[netip.Prefix]bool
		routes, want []dhcp.Route
	}{
		"no routes":                {network: layer3, leased: "10.50.1.7/24", want: []dhcp.Route{own}},
		"other routes":             {network: layer3, leased: "10.50.1.7/24", routes: []dhcp.Route{site}, want: []dhcp.Route{site, own}},
		"the server sends it":      {network: layer3, leased: "10.50.1.7/24", routes: []dhcp.Route{servers}, want: []dhcp.Route{servers}},
		"another interface has it": {network: layer3, leased: "10.50.1.7/24", kept: map[netip.Prefix]bool{layer3.Subnets: true}},
		"the mask covers it":       {network: layer3, leased: "10.50.1.7/16"},
		"the node's next subnet":   {network: layer3, leased: "10.50.2.7/24", want: []dhcp.Route{{Dst: layer3.Subnets, Gateway: addr("10.50.2.1")}}},
		"another network's scope":  {network: layer3, leased: "10.60.2.7/24"},
		"no mask":                  {network: layer3, leased: "10.50.1.7/32"},
		"another topology":         {leased: "10.50.1.7/24", routes: []dhcp.Route{site}, want: []dhcp.Route{site}},
	} {
		if got := withRouteToOtherNodes(test.routes, test.network, prefix(test.leased), test.kept); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
