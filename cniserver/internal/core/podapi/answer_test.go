// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestAnswerOf checks what OVN tells a guest about its lease, and what has to be omitted.
func TestAnswerOf(t *testing.T) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	now := time.Unix(1e9, 0)
	lease := func(period time.Duration, change func(*dhcp.Lease)) dhcp.Lease {
		l := dhcp.Lease{Addr: prefix("192.0.2.9/24"), Gateway: addr("192.0.2.254"), Acquired: now}
		if period > 0 {
			l.Expires = now.Add(period)
		}
		if change != nil {
			change(&l)
		}
		return l
	}
	var routes []dhcp.Route
	var told []podnet.Route
	for i := range podnet.MaxAnswerRoutes + 1 {
		r := dhcp.Route{Dst: prefix(fmt.Sprintf("198.51.%d.0/24", i)), Gateway: addr("192.0.2.253")}
		routes, told = append(routes, r), append(told, podnet.Route{Dest: r.Dst, NextHop: r.Gateway})
	}
	long := string(slices.Repeat([]byte("a"), 60))
	for _, test := range []struct {
		name    string
		lease   dhcp.Lease
		want    podnet.Answer
		omitted []string
	}{
		{name: "an hour", lease: lease(time.Hour, nil), want: podnet.Answer{LeaseTime: 900, MTU: 1500}},
		{name: "a month", lease: lease(30*24*time.Hour, nil), want: podnet.Answer{LeaseTime: 86400, MTU: 1500}},
		{name: "for ever", lease: lease(0, nil), want: podnet.Answer{LeaseTime: 86400, MTU: 1500}},
		{
			name: "everything",
			lease: lease(time.Hour, func(l *dhcp.Lease) {
				l.DNS, l.NTP, l.Domain, l.Search, l.MTU = []netip.Addr{addr("192.0.2.53")}, []netip.Addr{addr("192.0.2.123")}, "example", []string{"a.example"}, 1400
				l.Routes = []dhcp.Route{{Dst: prefix("203.0.113.0/24")}}
				l.Unusable = []dhcp.Route{{Dst: prefix("10.0.0.0/8"), Gateway: addr("127.0.0.1")}}
			}),
			want: podnet.Answer{
				LeaseTime: 900, DNS: []netip.Addr{addr("192.0.2.53")}, NTP: []netip.Addr{addr("192.0.2.123")}, Domain: "example", Search: []string{"a.example"}, MTU: 1400,
				Routes: []podnet.Route{{Dest: prefix("203.0.113.0/24"), NextHop: addr("0.0.0.0")}},
			},
			omitted: []string{"10.0.0.0/8 via 127.0.0.1"},
		},
		{
			name:    "too much",
			lease:   lease(time.Hour, func(l *dhcp.Lease) { l.Routes, l.Search = routes, []string{long, long, long, long, "b"} }),
			want:    podnet.Answer{LeaseTime: 900, MTU: 1500, Routes: told[:podnet.MaxAnswerRoutes], Search: []string{long, long, long}},
			omitted: []string{fmt.Sprintf("198.51.%d.0/24 via 192.0.2.253", podnet.MaxAnswerRoutes), long, "b"},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, omitted := buildOVNAnswer(test.lease, 1500)
			if d := cmp.Diff(&test.want, got, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); d != "" {
				t.Errorf("answer (-want +got):\n%s", d)
			}
			if !slices.Equal(omitted, test.omitted) {
				t.Errorf("omitted %q, want %q", omitted, test.omitted)
			}
			mac, err := podnet.ParseMAC("0a:00:00:00:00:01")
			if err != nil {
				t.Fatal(err)
			}
			networks, err := podnet.Networks{}.With("ns/net", podnet.Entry{MAC: mac, DHCP: podnet.DHCPStatus{Answer: got}})
			if err == nil {
				networks, err = podnet.ParseNetworks(networks.String())
			}
			if e, _, entryErr := networks.Entry("ns/net"); err != nil || entryErr != nil || !SameEntry(e, podnet.Entry{MAC: mac, DHCP: podnet.DHCPStatus{Answer: got}}) {
				t.Errorf("an entry with it is read as %+v: %v, %v", e, err, entryErr)
			}
		})
	}
}
