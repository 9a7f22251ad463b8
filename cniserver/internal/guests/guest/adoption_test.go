// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestWhichSightingsGoToAdoption(t *testing.T) {
	ip := netip.MustParseAddr
	arp := func(sender string) watcher.Sighting { return watcher.ARP{Sender: ip(sender)} }
	unchanged := func(*guestPort) {}
	for _, c := range []struct {
		name   string
		change func(*guestPort)
		seen   watcher.Sighting
		want   bool
	}{
		{"in the range", unchanged, arp("192.0.2.20"), true},
		{"outside the range", unchanged, arp("192.0.2.60"), true},
		{"probe", unchanged, arp("0.0.0.0"), false},
		{"link-local", unchanged, arp("169.254.0.7"), false},
		{"the guest's lease", unchanged, arp("192.0.2.100"), false},
		{"the node's lease", func(p *guestPort) { p.state.Answered = true }, arp("192.0.2.101"), false},
		{"virtual IP", func(p *guestPort) { p.adoption.static = []netip.Addr{ip("192.0.2.20")} }, arp("192.0.2.20"), false},
		{"learn all, in the range", func(p *guestPort) { p.state.Chooses = true }, arp("192.0.2.20"), true},
		{"learn all, outside the range", func(p *guestPort) { p.state.Chooses = true }, arp("192.0.2.60"), false},
		{"virtual function, outside the range", func(p *guestPort) { p.state.Unseen = true }, arp("192.0.2.60"), true},
		{"IPv6 in the range", unchanged, watcher.Neighbor{Addr: ip("2001:db8::20"), Tentative: true}, true},
		{"SLAAC", unchanged, watcher.Neighbor{Addr: ip("2001:db8::1234:5678")}, false},
	} {
		now := time.Now()
		var a state.Attachment
		a.IPv6 = &state.IPv6{}
		a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{
			{First: ip("192.0.2.10"), Last: ip("192.0.2.49"), PerNIC: 1},
			{First: ip("2001:db8::10"), Last: ip("2001:db8::4f"), PerNIC: 1},
		}}
		p := &guestPort{adoption: newPortAdoption(now, a, func() netip.Addr { return ip("192.0.2.101") })}
		p.state, _ = watcher.NewState(now).Next(now, watcher.Probed{Lease: cnitest.Lease("192.0.2.100")})
		c.change(p)
		if got := p.showToAdoption(now, c.seen); got != c.want {
			t.Errorf("%s: intercepted is %t, want %t", c.name, got, c.want)
		}
	}
}

// TestDroppedAddressIsReportedOnce has a guest with the lease of 192.0.2.100 use another address for a minute.
func TestDroppedAddressIsReportedOnce(t *testing.T) {
	ip := netip.MustParseAddr
	outside := watcher.ARP{Sender: ip("192.0.2.60")}
	for name, c := range map[string]struct {
		change  func(*state.Attachment, *watcher.State)
		seen    watcher.Sighting
		message string
	}{
		"learn all": {func(_ *state.Attachment, s *watcher.State) { s.Chooses = true }, outside, "this one has not been accepted"},
		"learn all beside an adopted address": {func(a *state.Attachment, s *watcher.State) {
			s.Chooses = true
			a.Adoption.Granted = []podnet.AdoptedAddress{{Addr: netip.MustParsePrefix("192.0.2.20/24")}}
		}, outside, "open a range for it, with addressesPerNIC: 2"},
		"virtual function": {func(_ *state.Attachment, s *watcher.State) { s.Unseen = true }, outside, "set learn: all"},
		"no IPv4":          {func(a *state.Attachment, s *watcher.State) { a.IPv6Only, s.Answered = true, true }, watcher.ARP{Sender: ip("192.0.2.20")}, "ipam.ipv4"},
		"no IPv6":          {func(*state.Attachment, *watcher.State) {}, watcher.Neighbor{Addr: ip("2001:db8::20")}, "ipam.ipv6"},
	} {
		now := time.Now()
		var a state.Attachment
		a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{
			{First: ip("192.0.2.10"), Last: ip("192.0.2.49"), PerNIC: 1},
			{First: ip("2001:db8::10"), Last: ip("2001:db8::4f"), PerNIC: 1},
		}}
		p := &guestPort{state: watcher.Migrated(now, podnet.StateBound, dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.100/24")})}
		c.change(&a, &p.state)
		p.adoption = newPortAdoption(now, a, func() netip.Addr { return netip.Addr{} })
		for range 60 {
			if !p.showToAdoption(now, c.seen) {
				p.handleSighting(now, c.seen)
			}
			if p.claim != nil { // the guest still answers for its lease
				p.applySighting(now, p.claim.sightingForAnswer(probe.Yes))
				p.claim = nil
			}
			if check, ok := p.adoption.Advance(now); ok {
				t.Fatalf("%s: unexpected check %v", name, check)
			}
			now = now.Add(time.Second)
		}
		if got := p.adoption.TakeOutcomes(); len(got) != 1 || !strings.Contains(got[0].Message, c.message) || len(p.todo.events) > 0 {
			t.Errorf("%s: outcomes %v and other Events %v, want only one with %q", name, got, p.todo.events, c.message)
		}
	}
}
