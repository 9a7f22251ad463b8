// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestLeaseJSON(t *testing.T) {
	for name, test := range map[string]struct {
		lease Lease
		json  string
	}{
		"all": {
			granted(func(l *Lease) {
				l.Gateway = netip.MustParseAddr("192.0.2.1")
				l.Routes = []Route{{Dst: netip.MustParsePrefix("198.51.100.0/24"), Gateway: netip.MustParseAddr("192.0.2.9")}, {Dst: netip.MustParsePrefix("10.0.0.0/8")}}
				l.DNS = []netip.Addr{netip.MustParseAddr("192.0.2.5")}
				l.Domain, l.Search, l.MTU = "example.org", []string{"a.example.org"}, 1400
				l.Acquired = l.Acquired.Add(123456789)
			}),
			`{"addr":"192.0.2.77/24","gateway":"192.0.2.1",` +
				`"routes":[{"dst":"198.51.100.0/24","gateway":"192.0.2.9"},{"dst":"10.0.0.0/8"}],` +
				`"dns":["192.0.2.5"],"domain":"example.org","search":["a.example.org"],"mtu":1400,"server":"192.0.2.1",` +
				`"host_name":"web-0","acquired":"2026-08-01T12:00:00.123456789Z","renew":"2026-08-01T12:30:00Z",` +
				`"rebind":"2026-08-01T12:52:30Z","expires":"2026-08-01T13:00:00Z",` +
				`"server_hw":"02:00:00:00:00:01","hardware_addr":"0a:58:0a:01:02:03","client_id":"010a580a010203"}`,
		},
		"little": {
			granted(func(l *Lease) {
				l.HostName, l.ServerHW = "", nil
				l.Renew, l.Rebind, l.Expires = time.Time{}, time.Time{}, time.Time{}
			}),
			`{"addr":"192.0.2.77/24","server":"192.0.2.1","acquired":"2026-08-01T12:00:00Z",` +
				`"hardware_addr":"0a:58:0a:01:02:03","client_id":"010a580a010203"}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, err := json.Marshal(test.lease)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.json, string(b)); diff != "" {
				t.Errorf("JSON (-want +got):\n%s", diff)
			}
			var back Lease
			if err := json.Unmarshal(b, &back); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.lease, back, compareAddrs); diff != "" {
				t.Errorf("lease (-want +got):\n%s", diff)
			}
		})
	}
}

func TestLeaseJSONDamaged(t *testing.T) {
	for _, s := range []string{
		`{"addr":"192.0.2.77"}`,
		`{"addr":"192.0.2.77/24","hardware_addr":"x"}`,
		`{"addr":"192.0.2.77/24","hardware_addr":"0a:58:0a:01:02:03","client_id":"0"}`,
		`{"addr":"192.0.2.77/24","hardware_addr":"0a:58:0a:01:02:03","client_id":"","server_hw":"x"}`,
	} {
		l := granted(nil)
		if err := json.Unmarshal([]byte(s), &l); err == nil {
			t.Errorf("no error for %s", s)
		}
		if diff := cmp.Diff(granted(nil), l, compareAddrs); diff != "" {
			t.Errorf("%s changed the lease:\n%s", s, diff)
		}
	}
}

func TestLeaseSince(t *testing.T) {
	later := requestedAt.Add(time.Minute)
	want := granted(func(l *Lease) {
		l.Acquired, l.Renew, l.Rebind, l.Expires = later, l.Renew.Add(time.Minute), l.Rebind.Add(time.Minute), l.Expires.Add(time.Minute)
	})
	if diff := cmp.Diff(want, granted(nil).startingAt(later), compareAddrs); diff != "" {
		t.Errorf("lease (-want +got):\n%s", diff)
	}
	forever := func(l *Lease) { l.Renew, l.Rebind, l.Expires = time.Time{}, time.Time{}, time.Time{} }
	if l := granted(forever).startingAt(later); !l.Expires.IsZero() || !l.Renew.IsZero() || !l.Acquired.Equal(later) {
		t.Errorf("lease for ever: %v", l)
	}
}

func TestNextHopFollowsRoutes(t *testing.T) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	gateway, router, far := addr("192.0.2.254"), addr("192.0.2.253"), addr("203.0.113.67")
	toFar := Route{Dst: prefix("203.0.113.0/24"), Gateway: router}
	wide := Route{Dst: prefix("192.0.0.0/2"), Gateway: gateway}
	for name, test := range map[string]struct {
		lease Lease
		want  netip.Addr
	}{
		"no default route":     {Lease{Server: far, Routes: []Route{toFar}}, router},
		"before the default":   {Lease{Server: far, Gateway: gateway, Routes: []Route{toFar}}, router},
		"longest prefix":       {Lease{Server: far, Routes: []Route{wide, toFar, wide}}, router},
		"on the link":          {Lease{Server: far, Gateway: gateway, Routes: []Route{{Dst: toFar.Dst}}}, far},
		"wider than subnet":    {Lease{Server: serverIP, Routes: []Route{wide}}, serverIP},
		"narrower than subnet": {Lease{Server: serverIP, Routes: []Route{{Dst: netip.PrefixFrom(serverIP, 32), Gateway: router}}}, router},
		"unknown server":       {Lease{Gateway: gateway, Routes: []Route{toFar}}, gateway},
	} {
		test.lease.Addr = netip.PrefixFrom(leasedIP, 24)
		if got := test.lease.NextHop(); got != test.want {
			t.Errorf("%s: NextHop() = %v, want %v", name, got, test.want)
		}
	}
}

func TestReleasable(t *testing.T) {
	now := time.Date(2026, 8, 1, 12, 0, 0, 0, time.UTC)
	lease := Lease{
		Addr: netip.MustParsePrefix("192.0.2.10/24"), Server: netip.MustParseAddr("192.0.2.1"),
		ClientID: []byte{1, 2, 0, 0, 0, 0, 7}, Expires: now.Add(time.Hour),
	}
	with := func(change func(*Lease)) Lease {
		l := lease
		change(&l)
		return l
	}
	other := func(change func(*Lease)) Successors {
		return Successors{Instead: with(func(l *Lease) {
			l.Addr = netip.MustParsePrefix("192.0.2.20/24")
			change(l)
		})}
	}
	for _, test := range []struct {
		name  string
		lease Lease
		by    Successors
		want  bool
	}{
		{"nobody else has it", lease, Successors{}, true},
		{"it has no end", with(func(l *Lease) { l.Expires = time.Time{} }), Successors{}, true},
		{"it has ended", with(func(l *Lease) { l.Expires = now }), Successors{}, false},
		{"of an unknown server", with(func(l *Lease) { l.Server = netip.Addr{} }), Successors{}, false},
		{"there is none", Lease{}, Successors{}, false},
		{"a guest has it", lease, Successors{Guest: true}, false},
		{"it waits for its client", lease, Successors{Awaited: true}, false},
		{"another client has it", lease, Successors{Client: true}, false},
		{"the client has another address of the same server", lease, other(func(*Lease) {}), false},
		{"the client has another address by another identifier", lease, other(func(l *Lease) { l.ClientID = []byte("me") }), true},
		{"the client has another address of another server", lease, other(func(l *Lease) { l.Server = netip.MustParseAddr("192.0.2.2") }), true},
		{"the client has the address of another server", lease, Successors{Instead: with(func(l *Lease) { l.Server = netip.MustParseAddr("192.0.2.2") })}, false},
	} {
		if got := Releasable(now, test.lease, test.by); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}
