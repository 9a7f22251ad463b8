// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestEachSourceIsAnnounced(t *testing.T) {
	ip, prefix := netip.MustParseAddr, netip.MustParsePrefix
	now := time.Now()
	leased := dhcp.Lease{Addr: prefix("192.0.2.10/24"), Server: ip("192.0.2.2"), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 8}}
	bound := func(lease dhcp.Lease) watcher.State { return watcher.Migrated(now, podnet.StateBound, lease) }
	adopted := func(addr string, gateway netip.Addr) *podnet.Adoption {
		return &podnet.Adoption{Granted: []podnet.AdoptedAddress{{Addr: prefix(addr), Gateway: gateway}}}
	}
	slaac := &state.IPv6{Addrs: []netip.Prefix{prefix("2001:db8::7/64")}}
	static := &podnet.Static{Addrs: []netip.Addr{ip("192.0.2.10")}, Virtual: []netip.Addr{ip("192.0.2.9")}, Grant: &podnet.Grant{}}
	withoutServer := bound(dhcp.Lease{Addr: leased.Addr, Gateway: ip("192.0.2.1")})
	const toRouters = "7 fe80::ff:fe00:7 ff02::2"
	for name, c := range map[string]struct {
		own      watcher.State
		other    state.Addressing
		stations []state.Station
		want     string // the end of the MAC address, the sender and the peer
	}{
		"no address":              {},
		"lease":                   {own: bound(leased), other: state.Addressing{IPv6: slaac}, want: "7 192.0.2.10 192.0.2.2"},
		"unconfirmed lease":       {own: watcher.Migrated(now, podnet.StateOpen, leased), want: "7 0.0.0.0 192.0.2.2"},
		"learned":                 {own: withoutServer, want: "7 192.0.2.10 192.0.2.1"},
		"static and virtual":      {own: withoutServer, other: state.Addressing{Static: static}, want: "7 192.0.2.10 192.0.2.1"},
		"adopted":                 {other: state.Addressing{Adoption: adopted("192.0.2.20/24", ip("192.0.2.1"))}, want: "7 192.0.2.20 192.0.2.1"},
		"adopted without gateway": {other: state.Addressing{Adoption: adopted("192.0.2.20/24", netip.Addr{})}, want: "7 192.0.2.20 192.0.2.20"},
		"its own gateway":         {own: withoutServer, other: state.Addressing{Adoption: adopted("192.0.2.1/24", netip.Addr{})}, want: "7 192.0.2.10 192.0.2.10"},
		"adopted IPv6":            {other: state.Addressing{Adoption: adopted("2001:db8::20/64", netip.Addr{})}, want: toRouters},
		"SLAAC without a lease":   {other: state.Addressing{IPv6: slaac}, want: toRouters},
		"network without IPv4":    {other: state.Addressing{IPv6Only: true}, want: toRouters},
		"stations": {
			own:      withoutServer,
			stations: []state.Station{{MAC: "02:00:00:00:00:08", Admitted: true, Port: bound(leased)}, {MAC: "02:00:00:00:00:09", Port: bound(leased)}},
			want:     "7 192.0.2.10 192.0.2.1, 8 192.0.2.10 192.0.2.2",
		},
	} {
		a := state.Attachment{Addressing: c.other}
		a.VM, a.MAC, a.Stations = "vm", "02:00:00:00:00:07", c.stations
		var got []string
		for _, n := range announcementsOf(a, c.own) {
			got = append(got, fmt.Sprint(n.MAC[5], n.From, n.Peer))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: announced %q, want %q", name, got, c.want)
		}
	}
}

func TestAnnouncementIsRepeatedUntilAnswered(t *testing.T) {
	runPorts(t, func(p *guestPort) { p.awaited = true }, func(f *followed) {
		f.unansweredRounds = 2
		f.update("vm", func(p *guestPort, now time.Time) {
			p.resumeAfterMigration(now, watcher.Migrated(now, podnet.StateBound, cnitest.Lease("192.0.2.10")), nil)
		})
		f.want(t, 10*time.Minute, "0s announce", "100ms bound 192.0.2.10 unannounced", "1.1s announce", "3.2s announce", "3.3s")
	})
}

func TestArrivalWaitsForNoOtherWrite(t *testing.T) {
	runPorts(t, func(p *guestPort) { p.awaited, p.todo.sync = true, true }, func(f *followed) {
		f.handleSighting(watcher.RARP{})
		f.want(t, time.Second, "0s", "canceled", "0s arrived")
	})
}
