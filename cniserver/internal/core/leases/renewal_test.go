// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestProlongedLease checks that nothing is written if a short lease only lasts longer.
// There is no Open vSwitch, API or interface here that could be written to.
func TestProlongedLease(t *testing.T) {
	records := cnitest.NewStore(t)
	if err := records.Put("web", state.Attachment{State: state.Live, OnNetwork: state.OnNetwork{MAC: "02:00:00:00:00:07"}}); err != nil {
		t.Fatal(err)
	}
	old := cnitest.Lease("192.0.2.10")
	old.Expires = old.Acquired.Add(2 * time.Minute)
	now := old
	now.Acquired, now.Expires = old.Acquired.Add(time.Minute), old.Expires.Add(time.Minute)
	keeper, err := dhcp.NewKeeper(dhcp.KeeperConfig{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := (&Updater{keeper: keeper, attachments: records, interfaces: &podif.Interfaces{}}).OnChange(t.Context(), "web", old, now); err != nil {
		t.Error(err)
	}
}

func TestShouldPublish(t *testing.T) {
	lease := func(at time.Time, length time.Duration) dhcp.Lease {
		if length == 0 {
			return dhcp.Lease{Acquired: at}
		}
		return dhcp.Lease{Acquired: at, Renew: at.Add(length / 2), Expires: at.Add(length)}
	}
	start := time.Now()
	for _, test := range []struct {
		before, after time.Duration // 0 for a lease without end
		want          bool
	}{
		{time.Hour, time.Hour, true},
		{2 * time.Minute, 2 * time.Minute, false},
		{2 * time.Minute, 110 * time.Second, false},
		{time.Hour, 2 * time.Minute, true},
		{2 * time.Minute, 10 * time.Minute, true},
		{2 * time.Minute, 0, true},
		{0, 0, false},
	} {
		if got := shouldWriteRenewalToAnnotation(lease(start, test.before), lease(start.Add(test.before/2), test.after)); got != test.want {
			t.Errorf("from %v to %v: got %v, want %v", test.before, test.after, got, test.want)
		}
	}
}

var addr, prefix = netip.MustParseAddr, netip.MustParsePrefix

func TestChange(t *testing.T) {
	at := time.Date(2026, 8, 1, 12, 0, 0, 0, time.UTC)
	before := dhcp.Lease{
		Addr: prefix("10.1.0.5/24"), Gateway: addr("10.1.0.1"), Routes: []dhcp.Route{{Dst: prefix("10.9.0.0/16"), Gateway: addr("10.1.0.2")}},
		DNS: []netip.Addr{addr("10.1.0.3")}, Domain: "example.org", Search: []string{"example.org"}, MTU: 1400,
		Server: addr("10.1.0.1"), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Acquired: at, Expires: at.Add(time.Hour),
	}
	const resolver = "; DNS of a running pod can't be changed"
	many := make([]dhcp.Route, 10)
	for i := range many {
		many[i] = dhcp.Route{Dst: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 9, byte(i), 0}), 24)}
	}
	for _, test := range []struct {
		name   string
		change func(*dhcp.Lease)
		reason string
		has    string
	}{
		{"nothing", func(*dhcp.Lease) {}, "", ""},
		{"times", func(l *dhcp.Lease) { l.Acquired, l.Expires = at.Add(time.Hour), at.Add(2*time.Hour) }, "", ""},
		{"an infinite lease", func(l *dhcp.Lease) { l.Expires = time.Time{} }, "", ""},
		{"an equal list", func(l *dhcp.Lease) { l.Search = append([]string{}, l.Search...) }, "", ""},
		{"address", func(l *dhcp.Lease) { l.Addr = prefix("10.1.0.6/24") }, podevent.DHCPAddressChanged, "address 10.1.0.6"},
		{"mask", func(l *dhcp.Lease) { l.Addr = prefix("10.1.0.5/16") }, podevent.DHCPLeaseChanged, "mask 255.255.0.0"},
		{"gateway", func(l *dhcp.Lease) { l.Gateway = addr("10.1.0.254") }, podevent.DHCPLeaseChanged, "gateway 10.1.0.254"},
		{"no gateway", func(l *dhcp.Lease) { l.Gateway = netip.Addr{} }, podevent.DHCPLeaseChanged, "no gateway"},
		{"next hop of a route", func(l *dhcp.Lease) { l.Routes = []dhcp.Route{{Dst: prefix("10.9.0.0/16"), Gateway: addr("10.1.0.4")}} },
			podevent.DHCPLeaseChanged, "routes 10.9.0.0/16 via 10.1.0.4"},
		{"one more route", func(l *dhcp.Lease) { l.Routes = append(l.Routes[:1:1], dhcp.Route{Dst: prefix("10.8.0.0/16")}) },
			podevent.DHCPLeaseChanged, "routes 10.9.0.0/16 via 10.1.0.2 and 10.8.0.0/16 on-link"},
		{"no routes", func(l *dhcp.Lease) { l.Routes = nil }, podevent.DHCPLeaseChanged, "no routes"},
		{"many routes", func(l *dhcp.Lease) { l.Routes = many }, podevent.DHCPLeaseChanged,
			"routes 10.9.0.0/24 on-link and 10.9.1.0/24 on-link and 10.9.2.0/24 on-link and 10.9.3.0/24 on-link" +
				" and 10.9.4.0/24 on-link and 10.9.5.0/24 on-link and 10.9.6.0/24 on-link and 10.9.7.0/24 on-link and 2 more"},
		{"MTU", func(l *dhcp.Lease) { l.MTU = 1300 }, podevent.DHCPLeaseChanged, "MTU 1300"},
		{"no MTU", func(l *dhcp.Lease) { l.MTU = 0 }, podevent.DHCPLeaseChanged, "no MTU"},
		{"DNS servers", func(l *dhcp.Lease) { l.DNS = []netip.Addr{addr("10.1.0.4"), addr("10.1.0.3")} },
			podevent.DHCPLeaseChanged, "DNS servers 10.1.0.4 and 10.1.0.3" + resolver},
		{"DNS domain", func(l *dhcp.Lease) { l.Domain = "example.com" }, podevent.DHCPLeaseChanged, "DNS domain example.com" + resolver},
		{"DNS search list", func(l *dhcp.Lease) { l.Search = []string{"a.example"} }, podevent.DHCPLeaseChanged, "DNS search list a.example" + resolver},
		{"no DNS", func(l *dhcp.Lease) { l.DNS, l.Domain, l.Search = nil, "", nil },
			podevent.DHCPLeaseChanged, "no DNS servers, no DNS domain, no DNS search list" + resolver},
		{"address and more", func(l *dhcp.Lease) { l.Addr, l.Gateway, l.MTU = prefix("10.2.0.6/16"), addr("10.2.0.1"), 1500 },
			podevent.DHCPAddressChanged, "address 10.2.0.6, mask 255.255.0.0, gateway 10.2.0.1, MTU 1500"},
	} {
		t.Run(test.name, func(t *testing.T) {
			now := before
			test.change(&now)
			message := ""
			if test.has != "" {
				message = "lease on network lan, from DHCP server 10.1.0.1, now has " + test.has
			}
			if gotReason, got := describeLeaseChange("lan", false, before, now); gotReason != test.reason || got != message {
				t.Errorf("got %s %q, want %s %q", gotReason, got, test.reason, message)
			}
		})
	}
	other := before
	other.Server = addr("10.1.0.2")
	if reason, message := describeLeaseChange("lan", false, before, other); reason != podevent.DHCPLeaseChanged || message != "lease on network lan is now from DHCP server 10.1.0.2, no longer from 10.1.0.1" {
		t.Errorf("of another server: %s %q", reason, message)
	}
	if reason, message := describeLeaseChange("lan", false, dhcp.Lease{}, before); reason != podevent.DHCPAddressChanged || !strings.HasSuffix(message, "now has address 10.1.0.5, mask 255.255.255.0") {
		t.Errorf("after a lease was lost: %s %q", reason, message)
	}
}
