// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
		h := GuestHolder{HasServerJustReturned: test.isJustBack}
		h.Addrs = []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}
		h.DHCP = podnet.DHCPStatus{State: podnet.StateBound, Server: test.server, Expires: now.Add(test.left), Renewal: test.renewal}
		for _, reason := range test.reasons {
			h.Problems = append(h.Problems, entryproblem.Problem{Reason: reason})
		}
		if got := h.IsAboutToYield(now, server, func() time.Duration { return test.waited }); got != test.want {
			t.Errorf("%s: the new client waits: %t, want %t", name, got, test.want)
		}
	}
}

func TestWaitOutlastsRestart(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		elapsedAfterRestart := func(key string) time.Duration {
			w, err := OpenWaits(dir, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			return w.Elapsed(key)
		}
		elapsedAfterRestart("a")
		time.Sleep(time.Minute)
		if a, b := elapsedAfterRestart("a"), elapsedAfterRestart("b"); a != time.Minute || b != 0 {
			t.Errorf("the waits have lasted %v and %v, want a minute and no time", a, b)
		}
		time.Sleep(2 * declineMemory)
		elapsedAfterRestart("c")
		if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
			t.Errorf("got the files %v and the error %v, want only that of the new wait", files, err)
		}
	})
}
