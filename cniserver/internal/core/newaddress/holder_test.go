// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestNewClientWaitsForNodeWhoseVLANIsBack has an entry that still says that the site is unreachable.
func TestNewClientWaitsForNodeWhoseVLANIsBack(t *testing.T) {
	now, server := time.Now(), netip.MustParseAddr("192.0.2.2")
	for test, want := range map[entryproblem.ServerTest]bool{entryproblem.ServerAnswers: true, entryproblem.ServerSilent: false} {
		h := Holder{
			WaitedSince: now,
			Guest: podnet.Entry{
				Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")},
				DHCP:  podnet.DHCPStatus{State: podnet.StateBound, Server: server, Expires: now.Add(-time.Minute)},
			},
			Problems: []entryproblem.Problem{
				{Reason: podevent.DHCPLeaseOverdue, DHCP: entryproblem.DHCPHistory{ServerTest: test}}, {Reason: podevent.SiteUnreachable},
			},
		}
		if got, _ := h.isAboutToYield(Facts{Now: now, Server: server}); got != want {
			t.Errorf("after the test result %q, the new client waits: %t, want %t", test, got, want)
		}
	}
}

func TestWhenNewClientWaits(t *testing.T) {
	now := time.Now()
	server, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	refused := podnet.GuestRenewal{Ending: "refusal"}
	overdue := []string{podevent.DHCPLeaseOverdue}
	for name, test := range map[string]struct {
		left, waited time.Duration
		renewal      podnet.GuestRenewal
		reasons      []string
		server       netip.Addr
		isJustBack   bool
		want         bool
	}{
		"a lease in force":                     {left: time.Minute},
		"a daemon that is down":                {left: -59 * time.Minute, waited: time.Hour, want: true},
		"a daemon that stays down":             {left: -61 * time.Minute},
		"a refused lease near its end":         {left: 4 * time.Minute, renewal: refused, want: true},
		"a refused lease far from its end":     {left: 6 * time.Minute, renewal: refused},
		"a refused lease that nobody ends":     {left: -61 * time.Minute, renewal: refused},
		"a refused lease that is only assumed": {left: time.Hour, renewal: podnet.GuestRenewal{Ending: "refusal", Assumed: 3600}, want: true},
		"a node that has yet to ask":           {left: -24 * time.Hour, waited: 2 * time.Minute, reasons: overdue, server: server, want: true},
		"a node that gets no answer":           {left: -time.Minute, waited: 4 * time.Minute, reasons: overdue, server: server},
		"a node that is cut off":               {left: -time.Minute, reasons: append(overdue, podevent.SiteUnreachable), server: server},
		"an outage that has used up the wait":  {left: -time.Hour, waited: time.Hour, reasons: overdue, server: server, isJustBack: true, want: true},
		"an outage of the whole site":          {left: -time.Hour, reasons: append(overdue, podevent.SiteUnreachable), server: server, isJustBack: true, want: true},
		"a lease in force after an outage":     {left: time.Minute, server: server, isJustBack: true},
		"a node that waits for another server": {left: -time.Minute, reasons: overdue, server: other},
	} {
		h := Holder{HasServerJustReturned: test.isJustBack, WaitedSince: now.Add(-test.waited)}
		h.Guest.Addrs = []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}
		h.Guest.DHCP = podnet.DHCPStatus{State: podnet.StateBound, Server: test.server, Expires: now.Add(test.left), Renewal: test.renewal}
		for _, reason := range test.reasons {
			h.Problems = append(h.Problems, entryproblem.Problem{Reason: reason})
		}
		if got, _ := h.isAboutToYield(Facts{Now: now, Server: server}); got != test.want {
			t.Errorf("%s: the new client waits: %t, want %t", name, got, test.want)
		}
	}
}
