// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestLearnedAddressHasUnknownEnd checks that what is left of the ADD's lease doesn't describe a lease without end.
func TestLearnedAddressHasUnknownEnd(t *testing.T) {
	e := podnet.Entry{DHCP: podnet.DHCPStatus{
		State: podnet.StateOpen, Server: netip.MustParseAddr("192.0.2.1"), Expires: time.Unix(1e9, 0), Renewal: podnet.GuestRenewal{Identity: "ff"},
	}}
	BindingDecision{Accept: netip.MustParsePrefix("192.0.2.77/24")}.Edit(&e)
	if got := leaseend.Of(e, true).Kind; got != leaseend.Unknown {
		t.Errorf("the end is %q, want %q", got, leaseend.Unknown)
	}
}

func TestAddressCheck(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ago := func(seconds ...int) []time.Time {
		var times []time.Time
		for _, s := range seconds {
			times = append(times, now.Add(-time.Duration(s)*time.Second))
		}
		return times
	}
	usual := addressCheck{
		own:    []netip.Addr{netip.MustParseAddr("10.1.0.50")},
		subnet: netip.MustParsePrefix("10.1.0.50/24"),
	}
	with := func(change func(s *addressCheck)) addressCheck {
		s := usual
		change(&s)
		return s
	}
	for _, test := range []struct {
		name   string
		s      addressCheck
		ip     string
		accept bool
		reason string // part of the reason, "" for none
	}{
		{"another address of the subnet", usual, "10.1.0.77", true, ""},
		{"its own, for which OVN speaks too", usual, "10.1.0.50", false, ""},
		{"a probe", usual, "0.0.0.0", false, ""},
		{"IPv6", usual, "fe80::1", false, ""},
		{"multicast", usual, "224.0.0.5", false, "link-local"},
		{"link local", usual, "169.254.1.1", false, "link-local"},
		{"loopback", usual, "127.0.0.1", false, "link-local"},
		{"before anybody had a lease", with(func(s *addressCheck) { s.subnet = netip.Prefix{} }), "10.1.0.77", false, "subnet is not known"},
		{"another subnet", usual, "10.1.1.77", false, "outside the network's subnet, 10.1.0.0/24"},
		{"the network", usual, "10.1.0.0", false, "network or broadcast"},
		{"broadcast", usual, "10.1.0.255", false, "network or broadcast"},
		{"the last of a /31", with(func(s *addressCheck) { s.subnet = netip.MustParsePrefix("10.1.0.76/31") }), "10.1.0.77", true, ""},
		{"the gateway", with(func(s *addressCheck) { s.admissionErr = arbiter.ErrGatewayOrServer }), "10.1.0.1", false, "gateway's"},
		{"the DHCP server", with(func(s *addressCheck) { s.admissionErr = arbiter.ErrGatewayOrServer }), "10.1.0.2", false, "DHCP server's"},
		{"a neighbour's", with(func(s *addressCheck) { s.admissionErr = arbiter.InUseError{Holder: rowgroup.Port("a/net", "a", "b")} }), "10.1.0.77", false, "pod a/b has it"},
		{"the sixth change", with(func(s *addressCheck) { s.changes = ago(1, 2, 3, 4, 5) }), "10.1.0.77", true, ""},
		{"the seventh change", with(func(s *addressCheck) { s.changes = ago(1, 2, 3, 4, 5, 59) }), "10.1.0.77", false, "changed 6 times"},
		{"the seventh in more than a minute", with(func(s *addressCheck) { s.changes = ago(1, 2, 3, 4, 5, 60) }), "10.1.0.77", true, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			accept, reason := test.s.check(now, netip.MustParseAddr(test.ip))
			if accept != test.accept || (reason == "") != (test.reason == "") || !strings.Contains(reason, test.reason) {
				t.Errorf("accepted: %v, reason %q", accept, reason)
			}
		})
	}
}
