// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leaserules

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestResumedKeepsImpactOfUnansweredRenewals has a daemon that has sent no request of its own yet.
func TestResumedKeepsImpactOfUnansweredRenewals(t *testing.T) {
	granted := time.Unix(1e9, 0)
	unanswered := Series{Count: 3, Since: granted.Add(30 * time.Minute), Last: granted.Add(54 * time.Minute)}
	started := granted.Add(55 * time.Minute)
	for name, test := range map[string]struct {
		rebindings Series
		server     entryproblem.ServerTest
		isAdvisory bool
	}{
		"only unicasts are unanswered":  {Series{}, entryproblem.ServerAnswers, true},
		"broadcasts are unanswered too": {unanswered, entryproblem.ServerAnswers, false},
		"the server is silent":          {Series{}, entryproblem.ServerSilent, false},
	} {
		fresh := DHCPClient{Standing: standing.InForce, History: entryproblem.DHCPHistory{Address: netip.MustParseAddr("192.0.2.7"), Granted: granted}}
		before := fresh
		before.Renewals = unanswered
		before.Rebindings = test.rebindings
		before.History.ServerTest = test.server
		recorded := LeaseProblems(started, "ns/lan", []DHCPClient{before})

		got := LeaseProblems(started.Add(time.Minute), "ns/lan", []DHCPClient{fresh.Resumed(started, recorded)})
		if len(got) != 1 || got[0].Advisory != test.isAdvisory || got[0].Message != recorded[0].Message {
			t.Errorf("%s: got %+v after %+v", name, got, recorded)
		}
	}
}

func TestWithGuest(t *testing.T) {
	history := entryproblem.DHCPHistory{Address: netip.MustParseAddr("192.0.2.7")}
	guest := DHCPClient{Standing: standing.InForce, History: history, Requests: Series{Count: 3}, Arrived: time.Unix(1e9, 0)}
	for name, test := range map[string]struct{ kept, want DHCPClient }{
		"a lease":           {DHCPClient{Standing: standing.Overdue, History: history}, DHCPClient{Standing: standing.Overdue, History: history, Arrived: guest.Arrived}},
		"a lost lease":      {DHCPClient{Standing: standing.Lapsed, History: history}, DHCPClient{Standing: standing.Lapsed, History: history, Arrived: guest.Arrived}},
		"no lease is known": {DHCPClient{HasUsedLease: true}, DHCPClient{Requests: guest.Requests, Arrived: guest.Arrived}},
	} {
		if got := test.kept.WithGuest(guest); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

func TestResumedKeepsALoss(t *testing.T) {
	started := time.Unix(1e9, 0)
	history := entryproblem.DHCPHistory{Address: netip.MustParseAddr("192.0.2.7"), Granted: started.Add(-2 * time.Hour), Expires: started.Add(-time.Hour)}
	recorded := LeaseProblems(started, "ns/lan", []DHCPClient{{Standing: standing.Lapsed, History: history}})
	for name, test := range map[string]struct {
		client DHCPClient
		want   standing.Standing
	}{
		"no lease is known": {DHCPClient{}, standing.Lapsed},
		"another client":    {DHCPClient{Station: "02:00:00:00:00:01"}, standing.None},
		"a new lease":       {DHCPClient{Standing: standing.InForce, History: entryproblem.DHCPHistory{Address: history.Address, Granted: started}}, standing.InForce},
	} {
		if got := test.client.Resumed(started, recorded).Standing; got != test.want {
			t.Errorf("%s: got the standing %d, want %d", name, got, test.want)
		}
	}
}

func TestHasRenewalRisk(t *testing.T) {
	granted := time.Unix(1e9, 0)
	history := entryproblem.DHCPHistory{Address: netip.MustParseAddr("192.0.2.10"), Granted: granted, Since: granted.Add(time.Hour)}
	client := DHCPClient{History: history, Standing: standing.InForce}
	for name, test := range map[string]struct {
		change func(*entryproblem.Problem)
		want   bool
	}{
		"a risk":             {func(*entryproblem.Problem) {}, true},
		"only a note":        {func(p *entryproblem.Problem) { p.Advisory = true }, false},
		"another reason":     {func(p *entryproblem.Problem) { p.Reason = podevent.DHCPLeaseOverdue }, false},
		"of a station":       {func(p *entryproblem.Problem) { p.Fact.MAC = "02:00:00:00:00:01" }, false},
		"of another address": {func(p *entryproblem.Problem) { p.DHCP.Address = p.DHCP.Address.Next() }, false},
		"of an earlier term": {func(p *entryproblem.Problem) { p.DHCP.Granted = granted.Add(-time.Minute) }, false},
	} {
		p := entryproblem.Problem{Reason: podevent.DHCPRenewalUnanswered, DHCP: history}
		test.change(&p)
		if got := client.HasRenewalRisk([]entryproblem.Problem{p}); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
