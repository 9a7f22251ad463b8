// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leaserules

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestLeaseProblems(t *testing.T) {
	now := time.Unix(1e9, 0)
	const unanswered, noLease, leaseLost = podevent.DHCPRenewalUnanswered, podevent.DHCPNoLease, podevent.DHCPLeaseLost
	const tagged = "the guest uses the NIC's tagged VLANs"
	often := Series{Count: 4, Since: now.Add(-time.Minute), Last: now.Add(-10 * time.Second)}
	longAgo := Series{Count: 4, Since: now.Add(-time.Hour), Last: now.Add(-time.Hour)}
	silent := entryproblem.DHCPHistory{Address: netip.MustParseAddr("10.1.192.9"), ServerTest: entryproblem.ServerSilent}
	answers := entryproblem.DHCPHistory{Address: silent.Address, ServerTest: entryproblem.ServerAnswers}
	ipv6 := entryproblem.DHCPHistory{Address: netip.MustParseAddr("2001:db8::9")}
	for name, test := range map[string]struct {
		client DHCPClient
		want   string
	}{
		"server answers":                   {DHCPClient{Standing: standing.InForce, History: answers, Renewals: often}, "note:" + unanswered},
		"server is silent":                 {DHCPClient{Standing: standing.InForce, History: silent, Renewals: often}, unanswered},
		"server ignores the client":        {DHCPClient{Standing: standing.InForce, History: answers, Rebindings: often, IsIgnored: true}, podevent.DHCPRenewalEnded},
		"always rebinds":                   {DHCPClient{Standing: standing.InForce, History: answers, Renewals: often, WasRebound: true, Rebindings: Series{Count: 1}}, ""},
		"always rebinds, server stops":     {DHCPClient{Standing: standing.InForce, History: entryproblem.DHCPHistory{ServerTest: entryproblem.ServerFellSilent}, Renewals: often, WasRebound: true}, unanswered},
		"DHCPv6":                           {DHCPClient{Standing: standing.InForce, History: ipv6, Renewals: often}, unanswered},
		"refused":                          {DHCPClient{Standing: standing.InForce, IsRefused: true}, podevent.DHCPRenewalEnded},
		"reboots during an outage":         {DHCPClient{Standing: standing.InForce, HasUsedLease: true, Requests: often}, noLease},
		"monitors the server":              {DHCPClient{Standing: standing.InForce, HasUsedLease: true, Requests: often, LastUse: now}, ""},
		"firmware has given up":            {DHCPClient{Requests: longAgo}, "note:" + noLease},
		"uses only IPv6":                   {DHCPClient{Requests: often, OtherUse: UseOfIPv6}, "note:" + noLease},
		"has only IPv6 left":               {DHCPClient{Standing: standing.Lapsed, History: silent, Requests: longAgo, IsAbandoned: true, OtherUse: UseOfIPv6}, leaseLost},
		"has become static":                {DHCPClient{Standing: standing.Lapsed, History: silent, IsAbandoned: true, Claims: often}, "note:" + leaseLost + " " + podevent.PortSecurityDropped},
		"dhclient rests":                   {DHCPClient{Requests: Series{Count: 4, Since: longAgo.Since, Last: now.Add(-450 * time.Second)}}, noLease},
		"had a lease before its restart":   {DHCPClient{Requests: longAgo, HasUsedLease: true, OtherUse: UseOfIPv6}, noLease},
		"has moved to a VLAN":              {DHCPClient{Standing: standing.Lapsed, History: silent, Renewals: longAgo, OtherUse: tagged}, "note:" + leaseLost},
		"has a VLAN, and still asks":       {DHCPClient{Standing: standing.Lapsed, History: silent, Requests: often, OtherUse: tagged}, leaseLost},
		"has a VLAN, and uses the address": {DHCPClient{Standing: standing.Lapsed, History: silent, LastUse: often.Last, OtherUse: tagged}, leaseLost},
		"has a VLAN, and a new loss":       {DHCPClient{Standing: standing.Lapsed, History: silent, LastHeld: often.Last, OtherUse: tagged}, leaseLost},
		"has moved after its restart":      {DHCPClient{Requests: longAgo, HasUsedLease: true, OtherUse: tagged}, "note:" + noLease},
		"asks after its restart":           {DHCPClient{Requests: often, HasUsedLease: true, OtherUse: tagged}, noLease},
		"one stray ARP":                    {DHCPClient{Claims: Series{}.With(often.Since)}, "note:" + podevent.PortSecurityDropped},
		"static, and asks too":             {DHCPClient{Claims: often, Requests: often.With(now)}, noLease + " " + podevent.PortSecurityDropped},
		"static in audit mode":             {DHCPClient{Claims: often, IsAudited: true}, ""},
	} {
		var got []string
		for _, p := range LeaseProblems(now, "default/lan", []DHCPClient{test.client}) {
			got = append(got, map[bool]string{true: "note:"}[p.Advisory]+p.Reason)
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestNeedsServerTest(t *testing.T) {
	now := time.Unix(1e9, 0)
	often := Series{Count: 4, Since: now.Add(-time.Minute), Last: now.Add(-10 * time.Second)}
	known := entryproblem.DHCPHistory{Server: netip.MustParseAddr("192.0.2.2")}
	for name, test := range map[string]struct {
		client DHCPClient
		want   bool
	}{
		"a lease in force":            {DHCPClient{Standing: standing.InForce, History: known}, false},
		"renewals in vain":            {DHCPClient{Standing: standing.InForce, History: known, Renewals: often}, true},
		"an overdue lease":            {DHCPClient{Standing: standing.Overdue, History: known}, true},
		"an ignored client":           {DHCPClient{Standing: standing.InForce, History: known, IsIgnored: true}, true},
		"a refusal is an answer":      {DHCPClient{Standing: standing.Overdue, History: known, IsRefused: true}, false},
		"no server is known":          {DHCPClient{Standing: standing.Overdue}, false},
		"requests after a loss":       {DHCPClient{Standing: standing.Lapsed, History: known, Requests: often, OtherUse: UseOfIPv6}, true},
		"a guest that needs no lease": {DHCPClient{History: known, Requests: often, OtherUse: UseOfIPv6}, false},
	} {
		if got := test.client.NeedsServerTest(now); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

func TestIsHarmless(t *testing.T) {
	now := time.Unix(1e9, 0)
	often := Series{Count: 4, Since: now.Add(-time.Minute), Last: now.Add(-10 * time.Second)}
	for name, test := range map[string]struct {
		reason string
		client DHCPClient
		want   bool
	}{
		"an idle NIC":                  {podevent.PortSecurityOpen, DHCPClient{}, true},
		"a guest that asks in vain":    {podevent.PortSecurityOpen, DHCPClient{Requests: often}, false},
		"a guest that uses IPv6":       {podevent.DHCPProbeExpired, DHCPClient{Requests: often, OtherUse: UseOfIPv6}, true},
		"a guest that is cut off":      {podevent.DHCPProbeExpired, DHCPClient{Claims: often}, false},
		"the same in audit mode":       {podevent.DHCPProbeExpired, DHCPClient{Claims: often, IsAudited: true}, true},
		"a guest that has moved on":    {podevent.DHCPLeaseLost, DHCPClient{IsAbandoned: true, OtherUse: adoptedUse}, true},
		"one that still wants a lease": {podevent.DHCPLeaseLost, DHCPClient{IsAbandoned: true, OtherUse: adoptedUse, Requests: often}, false},
		"another reason":               {podevent.DHCPRenewalEnded, DHCPClient{}, false},
	} {
		if got := test.client.IsHarmless(now, test.reason); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
