// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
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
