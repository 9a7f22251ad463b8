// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
