// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/net/bpf"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestSourceFilter(t *testing.T) {
	ip := netip.MustParseAddr
	guest := net.HardwareAddr{2, 0, 0, 0, 0, 7}
	packet := func(mac net.HardwareAddr, source string) []byte {
		return ether.Encapsulate(mac, ether.Broadcast(), ip(source), ip(source), 253, 1, make([]byte, 40))
	}
	some := []netip.Addr{ip("192.0.2.1"), ip("2001:db8::1"), ip("192.0.2.2"), ip("2001:db8::2")}
	var many []netip.Addr
	for addr := ip("192.0.2.100"); len(many) < maxSamples; addr = addr.Next() {
		many = append(many, addr)
	}
	for name, c := range map[string]struct {
		sampled []netip.Addr
		frame   []byte
		want    netip.Addr
	}{
		"first IPv4":        {nil, packet(guest, "192.0.2.1"), ip("192.0.2.1")},
		"new IPv4":          {some, packet(guest, "192.0.2.3"), ip("192.0.2.3")},
		"sampled IPv4":      {some, packet(guest, "192.0.2.2"), netip.Addr{}},
		"new IPv6":          {some, packet(guest, "2001:db8::3"), ip("2001:db8::3")},
		"other IPv6 prefix": {some, packet(guest, "2001:db8:1::2"), ip("2001:db8:1::2")},
		"sampled IPv6":      {some, packet(guest, "2001:db8::2"), netip.Addr{}},
		"other vendor":      {nil, packet(net.HardwareAddr{6, 0, 0, 0, 0, 7}, "192.0.2.3"), netip.Addr{}},
		"other MAC address": {nil, packet(net.HardwareAddr{2, 0, 0, 0, 0, 8}, "192.0.2.3"), netip.Addr{}},
		"ARP":               {some, ether.ARPRequest(guest, ip("192.0.2.3"), ip("192.0.2.1")), netip.Addr{}},
		"the last sample":   {many[1:], packet(guest, "2001:db8::3"), ip("2001:db8::3")},
		"too many samples":  {many, packet(guest, "192.0.2.3"), netip.Addr{}},
	} {
		vm, err := bpf.NewVM(sourceFilter(guest, c.sampled))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		kept, err := vm.Run(c.frame)
		if got := sourceOf(c.frame[:kept]); err != nil || got != c.want || (kept > 0) != c.want.IsValid() {
			t.Errorf("%s: %d bytes pass (%v) with the source %v, want %v", name, kept, err, got, c.want)
		}
	}
}

// TestRouterIsNotAskedForRoutedSources has a router for all addresses, and a range that was opened after its start.
func TestRouterIsNotAskedForRoutedSources(t *testing.T) {
	ip := netip.MustParseAddr
	grant := &podnet.ApplianceGrant{OnLink: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
	grant.RoutedPrefixes = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}
	var a state.Attachment
	a.IPv6 = &state.IPv6{}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: grant}}
	a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{
		{First: ip("192.0.2.10"), Last: ip("192.0.2.49"), PerNIC: 1},
		{First: ip("198.51.100.10"), Last: ip("198.51.100.49"), PerNIC: 1},
	}}
	p := &guestPort{adoption: newPortAdoption(time.Now(), a, func() netip.Addr { return netip.Addr{} })}
	for source, want := range map[string]bool{"10.0.0.1": false, "192.0.2.20": true, "192.0.2.60": true, "198.51.100.20": true, "2001:db8::1": true} {
		if got := p.isUnknownSource(ip(source)); got != want {
			t.Errorf("the guest is asked for %s: %t, want %t", source, got, want)
		}
	}
}
