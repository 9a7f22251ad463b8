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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestPublicationEntry checks the annotation's entry for each state of a port.
// Only a bound address without expiry counts as learned by the controller.
func TestPublicationEntry(t *testing.T) {
	lease := cnitest.Lease("192.0.2.10")
	p := watcher.Publication{State: podnet.StateOpen, Addr: lease.Addr, Gateway: lease.Gateway, Server: lease.Server, Expires: lease.Expires}
	chosen := watcher.Publication{State: podnet.StateBound, Addr: lease.Addr, Gateway: lease.Gateway, Server: lease.Server}
	for _, c := range []struct {
		publication watcher.Publication
		want        string
		learned     bool
	}{
		{p, `"ip_addresses":["192.0.2.10/24"],"mac_address":"02:00:00:00:00:07","gateway_ips":["192.0.2.1"],"ip_address":"192.0.2.10/24","gateway_ip":"192.0.2.1","role":"secondary","ipam_mode":"dhcp","dhcp":{"state":"open","source":"0.0.0.0","expires":"` +
			lease.Expires.Truncate(time.Second).Format(time.RFC3339) + `","server":"192.0.2.2"}`, false},
		{chosen, `"ip_addresses":["192.0.2.10/24"],"mac_address":"02:00:00:00:00:07","gateway_ips":["192.0.2.1"],"ip_address":"192.0.2.10/24","gateway_ip":"192.0.2.1","role":"secondary","ipam_mode":"dhcp","dhcp":{"state":"bound","server":"192.0.2.2"}`, true},
		{watcher.Publication{State: podnet.StateOpen}, `"ip_addresses":null,"mac_address":"02:00:00:00:00:07","role":"secondary","ipam_mode":"dhcp","dhcp":{"state":"open","source":"0.0.0.0"}`, false},
		{watcher.Publication{State: podnet.StateLost}, `"ip_addresses":null,"mac_address":"02:00:00:00:00:07","role":"secondary","ipam_mode":"dhcp","dhcp":{"state":"lost"}`, false},
	} {
		a := state.Attachment{OnNetwork: state.OnNetwork{MAC: lease.HardwareAddr.String()}}
		e := GuestEntry(a, c.publication)
		networks, err := podnet.Networks{}.With("ns/nad", e)
		if err != nil {
			t.Fatal(err)
		}
		want, err := podnet.ParseNetworks(`{"ns/nad":{` + c.want + `}}`)
		if err != nil {
			t.Fatal(err)
		}
		wantEntry, _, err := want.Entry("ns/nad")
		if err != nil {
			t.Fatal(err)
		}
		if want, err = (podnet.Networks{}).With("ns/nad", wantEntry); err != nil || want.String() != networks.String() {
			t.Errorf("%v: %s, want %s (%v)", c.publication, networks, want, err)
		}
		if learned := LearnedLease(a, e); (learned != nil) != c.learned || c.learned && (learned.Addr != lease.Addr || learned.Gateway != lease.Gateway || learned.Server != lease.Server) {
			t.Errorf("%v: learned %v", c.publication, learned)
		}
	}
}

// TestEntryWithIPv6 checks that renewals and changes of IPv6 write the same entry, whichever comes last.
func TestEntryWithIPv6(t *testing.T) {
	leased, own := netip.MustParsePrefix("10.0.0.5/24"), netip.MustParsePrefix("2001:db8::5/64")
	a := state.Attachment{OnNetwork: state.OnNetwork{MAC: "02:00:00:00:00:05"}, Addressing: state.Addressing{IPv6: &state.IPv6{Mode: podnet.IPv6SLAAC, Addrs: []netip.Prefix{own}}}}
	for name, e := range map[string]podnet.Entry{
		"lease": {Addrs: []netip.Prefix{leased}},
		"both":  {Addrs: []netip.Prefix{leased, netip.MustParsePrefix("2001:db8:1::5/64")}},
	} {
		if got := a.WithIPv6(e).Addrs; !slices.Equal(got, []netip.Prefix{leased, own}) {
			t.Errorf("%s: got %v", name, got)
		}
	}
	if got := a.FormatAddrs(leased); got != "10.0.0.5/24,2001:db8::5/64" {
		t.Errorf("Open vSwitch has %q", got)
	}
	if got := EntryWithoutLease(a, ""); !got.DHCP.IPv6 {
		t.Errorf("the controller isn't told of IPv6: %+v", got.DHCP)
	}
}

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
