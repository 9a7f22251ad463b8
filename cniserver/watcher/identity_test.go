// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

func TestUnansweredGuestGetsAdvice(t *testing.T) {
	for _, test := range []struct {
		name string
		id   []byte
		seen Sighting
		want bool
	}{
		{"the ADD sent an identifier", []byte{1, 2}, Discover{}, true},
		{"the ADD sent none", nil, Discover{}, false},
		{"the guest hasn't asked", []byte{1, 2}, Tick{}, false},
	} {
		probe := dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.10/24"), ClientID: test.id}
		s, _ := NewState(start()).Next(start(), Probed{probe})
		s, _ = s.Next(start(), test.seen)
		_, effects := s.Next(start().Add(openLimit), Tick{})
		if len(effects.Events) != 1 || strings.Contains(effects.Events[0].Message, "match-client-id") != test.want {
			t.Errorf("%s: events %v, want advice: %v", test.name, effects.Events, test.want)
		}
	}
}

func TestMismatchAdvice(t *testing.T) {
	const withClass = "3c0141ff"
	for name, test := range map[string]struct {
		ofAdd              dhcp.Lease
		wantKea, wantClass bool
	}{
		"the ADD sent only the MAC address": {wantClass: true},
		"the ADD sent the class":            {ofAdd: dhcp.Lease{GuestIdentity: withClass}},
		"the ADD sent an identifier too":    {ofAdd: dhcp.Lease{GuestIdentity: withClass, ClientID: []byte{1, 2}}, wantKea: true},
	} {
		got := mismatchAdvice(test.ofAdd, dhcp.Lease{GuestIdentity: withClass})
		if strings.Contains(got, "match-client-id") != test.wantKea || strings.Contains(got, "class") != test.wantClass {
			t.Errorf("%s: the advice is %q", name, got)
		}
		if !test.wantKea && !strings.Contains(got, "cloned guest") {
			t.Errorf("%s: the advice %q lacks the only cause that applies to Kea and dnsmasq", name, got)
		}
	}
}
