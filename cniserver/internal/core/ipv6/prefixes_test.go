// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestLifetimesOfPrefixes(t *testing.T) {
	now := time.Unix(1e9, 0)
	first, second := netip.MustParsePrefix("2001:db8:1::/64"), netip.MustParsePrefix("2001:db8:2::/64")
	var known lifetimes
	for i, step := range []struct {
		after   time.Duration
		heard   []validPrefix
		want    []netip.Prefix
		changed bool
	}{
		{0, []validPrefix{{first, time.Hour}}, []netip.Prefix{first}, true},
		{59 * time.Minute, []validPrefix{{first, time.Hour}}, []netip.Prefix{first}, false},
		{59 * time.Minute, []validPrefix{{second, time.Hour}}, []netip.Prefix{first, second}, true},
		{time.Minute, nil, []netip.Prefix{second}, false},
		{0, []validPrefix{{second, 0}}, nil, true},
	} {
		now = now.Add(step.after)
		var changed bool
		known, changed = known.with(now, step.heard)
		if got := known.at(now); !slices.Equal(got, step.want) || changed != step.changed {
			t.Errorf("step %d: got %v, changed %t; want %v, changed %t", i, got, changed, step.want, step.changed)
		}
	}
	for i := range 2 * maxPrefixes {
		known, _ = known.with(now, []validPrefix{{netip.MustParsePrefix(fmt.Sprintf("2001:db8:%x::/64", i)), time.Hour}})
	}
	if len(known) != maxPrefixes {
		t.Errorf("%d prefixes are kept, want %d", len(known), maxPrefixes)
	}
}

func TestCoverage(t *testing.T) {
	addr, neighbor := netip.MustParseAddr("2001:db8:9::7"), netip.MustParseAddr("2001:db8:9::8")
	own, other := state.IPv6SubnetsOf(addr), []netip.Prefix{netip.MustParsePrefix("2001:db8:1::/64")}
	for name, c := range map[string]struct {
		coverage
		change   func(*state.Attachment)
		accepted []netip.Addr
		want     bool
	}{
		"nothing is known":          {},
		"advertised":                {coverage: coverage{advertised: own}, want: true},
		"another one is advertised": {coverage: coverage{advertised: other}},
		"leased":                    {coverage: coverage{leased: []netip.Prefix{netip.PrefixFrom(addr, 128)}}, want: true},
		"its neighbor is leased":    {coverage: coverage{leased: []netip.Prefix{netip.PrefixFrom(neighbor, 128)}}},
		"published before":          {coverage: coverage{advertised: other}, accepted: []netip.Addr{addr}, want: true},
		"beside a published one":    {coverage: coverage{advertised: other}, accepted: []netip.Addr{neighbor}},
		"and no router is known":    {accepted: []netip.Addr{neighbor}, want: true},
		"requested":                 {change: func(a *state.Attachment) { a.Static = &podnet.Static{Addrs: []netip.Addr{addr}} }},
		"granted": {want: true, change: func(a *state.Attachment) {
			a.Static = &podnet.Static{Addrs: []netip.Addr{neighbor}, Grant: &podnet.Grant{}}
		}},
		"beside an open range": {want: true, change: func(a *state.Attachment) {
			a.Adoption = &podnet.Adoption{Ranges: []podnet.AdoptionRange{{First: neighbor, Last: neighbor}}}
		}},
		"audit mode": {change: func(a *state.Attachment) { a.Audit = state.AuditActive }},
		"router":     {change: func(a *state.Attachment) { a.Router = true }, want: true},
		"learn all":  {change: func(a *state.Attachment) { a.Chooses = true }, want: true},
	} {
		var a state.Attachment
		if c.change != nil {
			c.change(&a)
		}
		covered, withheld := c.split(a, c.accepted, withGuestPrefix([]netip.Addr{addr}))
		if len(covered) == 1 != c.want || len(withheld) == 1 == c.want {
			t.Errorf("%s: %v is covered and %v is withheld, want covered = %t", name, covered, withheld, c.want)
		}
	}
}

func TestPrefixesInFrames(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	local, global := ether.LinkLocal(mac), netip.MustParseAddr("2001:db8:1::7")
	advertise := func(hopLimit byte, prefix string, rest ...byte) []byte {
		p := netip.MustParsePrefix(prefix)
		option := binary.BigEndian.AppendUint32([]byte{3, 4, byte(p.Bits()), 0}, 60)
		message := slices.Concat([]byte{ether.RouterAdvertisement}, make([]byte, 15), []byte{1, 1}, mac, option, make([]byte, 8), p.Addr().AsSlice(), rest)
		return ether.IPFrame(mac, mac, local, local, ether.ProtocolICMPv6, hopLimit, message, 2)
	}
	answer := func(kind dhcpv6.MessageType, to netip.Addr) []byte {
		ia := &dhcpv6.OptIANA{}
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: global.AsSlice(), ValidLifetime: time.Minute})
		message := &dhcpv6.Message{MessageType: kind}
		message.AddOption(ia)
		return ether.UDPFrame(mac, mac, netip.AddrPortFrom(local, 547), netip.AddrPortFrom(to, 546), message.ToBytes())
	}
	for name, c := range map[string]struct {
		frame []byte
		want  string
	}{
		"advertisement":           {advertise(255, "2001:db8:1::1/64"), "2001:db8:1::/64"},
		"forwarded advertisement": {advertise(254, "2001:db8:1::/64"), ""},
		"option without length":   {advertise(255, "2001:db8:1::/64", make([]byte, 8)...), ""},
		"more than a site":        {advertise(255, "2000::/3"), ""},
		"longer than an address":  {slices.Replace(advertise(255, "2001:db8:1::/64"), 80, 81, 200), ""},
		"reply":                   {answer(dhcpv6.MessageTypeReply, local), "2001:db8:1::7/128"},
		"offer":                   {answer(dhcpv6.MessageTypeAdvertise, local), ""},
		"reply through a router":  {answer(dhcpv6.MessageTypeReply, global), ""},
	} {
		var want []validPrefix
		if c.want != "" {
			want = []validPrefix{{netip.MustParsePrefix(c.want), time.Minute}}
		}
		for n := range len(c.frame) + 1 {
			got := slices.Concat(advertisedPrefixes(c.frame[:n]), leasedPrefixes(c.frame[:n]))
			if n < len(c.frame) && len(got) > 0 || n == len(c.frame) && !slices.Equal(got, want) {
				t.Errorf("%s, %d of %d bytes: got %v", name, n, len(c.frame), got)
			}
		}
	}
}

// TestFloodOfPrefixes checks that the router's next advertisement counts after a host has filled the table with endless prefixes.
func TestFloodOfPrefixes(t *testing.T) {
	now := time.Unix(1e9, 0)
	router := []validPrefix{{netip.MustParsePrefix("2001:db8:ffff::/64"), time.Hour}}
	var flood []validPrefix
	for i := range maxPrefixes {
		flood = append(flood, validPrefix{netip.MustParsePrefix(fmt.Sprintf("2001:db8:%x::/64", i)), math.MaxUint32 * time.Second})
	}
	before, after := newPrefixTable(), newPrefixTable()
	var a state.Attachment
	before.file = filepath.Join(t.TempDir(), "prefixes")
	before.noteAdvertised(a.Segment(), now, router)
	before.noteAdvertised(a.Segment(), now, flood)
	if err := errors.Join(before.save(), after.load(before.file)); err != nil {
		t.Fatal(err)
	}
	changed := after.noteAdvertised(a.Segment(), time.Now(), router)
	after.noteAdvertised(a.Segment(), time.Now(), []validPrefix{{netip.MustParsePrefix("2001:db8:bad::/64"), flood[0].lifetime}})
	if got := after.coverageOf(a).advertised; !changed || len(got) != maxPrefixes || !slices.Contains(got, router[0].Prefix) {
		t.Errorf("got %v, changed %t; want %d prefixes with %s", got, changed, maxPrefixes, router[0].Prefix)
	}
}
