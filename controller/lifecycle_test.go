// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const lifecycleRanges = `
- {network: net, range: 192.0.2.10-192.0.2.19, subnet: 192.0.2.0/24, namespaces: [ns], adopt: true}
- {network: net, range: "2001:db8::10-2001:db8::19", subnet: "2001:db8::/64", namespaces: [ns], adopt: true}
- {network: net, ` + randomGrant + `, namespaces: [ns]}`

// TestPortOutlivesEvents takes a guest with each source of addresses through a change of the ranges, and then through
// migrations between zones and networks, during which the controllers restart and lose their databases.
func TestPortOutlivesEvents(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	granted := []netip.Addr{hostAddr(10), netip.MustParseAddr("2001:db8::10")}
	leased := []netip.Prefix{netip.MustParsePrefix("192.0.2.100/24"), netip.MustParsePrefix("2001:db8::100/64")}
	sources := map[string]struct {
		entry podnet.Entry
		want  string // in the port's security
	}{
		"lease":    {podnet.Entry{Addrs: leased}, "192.0.2.100 2001:db8::100"},
		"answered": {podnet.Entry{Addrs: leased, DHCP: podnet.DHCPStatus{Answer: &podnet.Answer{LeaseTime: 600}}}, "192.0.2.100"},
		"static": {podnet.Entry{
			Addrs:  []netip.Prefix{netip.PrefixFrom(granted[0], 24), netip.PrefixFrom(granted[1], 64)},
			Static: &podnet.Static{Addrs: granted},
		}, "192.0.2.10 2001:db8::10"},
		"adopted": {podnet.Entry{Claims: podnet.Claims{Addrs: granted}}, "192.0.2.10 2001:db8::10"},
		"appliance": {podnet.Entry{
			Addrs:    leased,
			Static:   &podnet.Static{Virtual: granted, Appliance: &podnet.Appliance{All: true}},
			Stations: []podnet.Station{station(stationA, podnet.StateBound, 101)},
		}, "192.0.2.10 2001:db8::10 192.0.2.101 192.0.3.0/24 " + virtualMAC},
	}
	for change, ranges := range map[string]string{
		"same":     lifecycleRanges,
		"closed":   edited(lifecycleRanges, "true", "false"),
		"narrowed": edited(lifecycleRanges, "10-", "15-"),
		"widened":  edited(lifecycleRanges, "2.19", "2.119"),
		"removed":  "[]",
	} {
		for name, source := range sources {
			t.Run(fmt.Sprintf("%s, %s ranges", name, change), func(t *testing.T) {
				inTwoZones(t, lifecycleRanges, func(one, two *bench) {
					one.change(withIPv6(fixture.NAD) + "\n---\n" + withIPv6(secondNAD(onFirstSegment)))
					g := one.startAdopter("ns", 1)
					g.edit(func(e *podnet.Entry) {
						e.FollowLease(source.entry)
						e.Static, e.Claims = source.entry.Static, source.entry.Claims
						e.DHCP.IPv6, e.DHCP.State = true, podnet.StateBound
					})
					want, records := g.allowedSources(), len(one.m.records())
					for word := range strings.FieldsSeq(source.want) {
						if !strings.Contains(want, word+" ") {
							one.t.Fatalf("at first, port security lacks %s: %s", word, want)
						}
					}
					check := func(when string) {
						if static := g.entry().Static; static != nil && !static.Granted() {
							one.t.Fatalf("%s, the request is not granted: %+v", when, static)
						}
						if d := cmp.Diff(want, g.allowedSources()); d != "" {
							one.t.Fatalf("port security %s (-before +now):\n%s", when, d)
						}
					}
					one.configure = func(cfg *Config, m *memory) { cfg.AnnotatePod, cfg.StaticRanges = m.annotatePod, ranges }
					two.configure = one.configure
					restartZones(one, two, func() {})
					check("after the change")
					for i, nad := range []string{"ns/net", "ns/second"} {
						target := g.startTarget([]*bench{two, one}[i], 2+i, nad)
						restartZones(one, two, func() {
							target.arrive()
							one.db.clear()
							two.db.clear()
						})
						g.stop()
						g = target
						check("after a migration to " + nad)
					}
					one.wantRecordsOfRunningVMs(records)
				})
			})
		}
	}
}

func TestMigrationGainsNoRejectedAddress(t *testing.T) {
	inTwoZones(t, "[]", func(one, two *bench) {
		one.change(secondNAD(onFirstSegment) + "\n---\n" + onSecond(entryPod("ns", 3, hasLease)))
		g := one.startAdopter("ns", 1)
		g.edit(func(e *podnet.Entry) {
			e.SetLeased(netip.PrefixFrom(hostAddr(10), 24))
			e.DHCP.State = podnet.StateBound
		})
		target := g.startTarget(two, 2, "ns/net")
		target.arrive()
		g.stop()
		if got := target.allowedSources(); strings.Contains(got, "192.0.2.10") {
			t.Errorf("the target may send from %s", got)
		}
	})
}

// startTarget attaches the n-th pod as the target of vm1's migration, in a zone of inTwoZones.
func (g adopter) startTarget(zone *bench, n int, nad string) adopter {
	source := g.entry()
	zone.change(edited(adopterPod("ns", n), "ns/net", nad, "nodeName: n1", "nodeName: n"+zone.zone[1:],
		fmt.Sprintf("0a:00:00:00:00:%02d", n), g.mac, fmt.Sprint("name: vm", n), "name: vm1, kubevirt.io/migrationJobUID: job"))
	target := adopter{b: zone, namespace: "ns", name: fmt.Sprint("p", n), mac: g.mac}
	target.edit(func(e *podnet.Entry) { e.Static, e.DHCP.IPv6 = source.Static.Request(), source.DHCP.IPv6 })
	target.edit(func(e *podnet.Entry) { e.FollowLease(source) })
	return target
}

func (g adopter) arrive() {
	g.edit(func(e *podnet.Entry) { e.Migration = &podnet.Migration{Arrived: true} })
}

// allowedSources returns the words of a port's security, each followed by a space. It leaves out the address for ARP
// probes, which depends on the ranges.
func (g adopter) allowedSources() string {
	security := g.b.port("of the guest", g.key().PortName()).PortSecurity
	slices.Sort(security)
	return strings.ReplaceAll(strings.Join(security, " ")+" ", " 0.0.0.0 ", " ")
}

func (b *bench) wantRecordsOfRunningVMs(want int) {
	b.t.Helper()
	running := 0
	for _, r := range b.m.records() {
		if r.Expires.IsZero() {
			running++
		}
	}
	if running != want {
		b.t.Errorf("the records are %+v, want %d of running VMs", b.m.records(), want)
	}
}
