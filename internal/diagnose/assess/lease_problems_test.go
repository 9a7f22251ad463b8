// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestLeaseProblems(t *testing.T) {
	const unanswered, noLease, leaseLost = podevent.DHCPRenewalUnanswered, podevent.DHCPNoLease, podevent.DHCPLeaseLost
	const tagged = "the guest uses the NIC's tagged VLANs"
	often := leaserules.Series{Count: 4, Since: now.Add(-time.Minute), Last: now.Add(-10 * time.Second)}
	longAgo := leaserules.Series{Count: 4, Since: now.Add(-time.Hour), Last: now.Add(-time.Hour)}
	silent := entryproblem.DHCPHistory{Address: netip.MustParseAddr("10.1.192.9"), ServerTest: entryproblem.ServerSilent}
	answers := entryproblem.DHCPHistory{Address: silent.Address, ServerTest: entryproblem.ServerAnswers}
	ipv6 := entryproblem.DHCPHistory{Address: netip.MustParseAddr("2001:db8::9")}
	for name, test := range map[string]struct {
		client leaserules.DHCPClient
		want   string
	}{
		"server answers":                   {leaserules.DHCPClient{Standing: standing.InForce, History: answers, Renewals: often}, "note:" + unanswered},
		"server is silent":                 {leaserules.DHCPClient{Standing: standing.InForce, History: silent, Renewals: often}, unanswered},
		"server ignores the client":        {leaserules.DHCPClient{Standing: standing.InForce, History: answers, Rebindings: often, IsIgnored: true}, podevent.DHCPRenewalEnded},
		"always rebinds":                   {leaserules.DHCPClient{Standing: standing.InForce, History: answers, Renewals: often, WasRebound: true, Rebindings: leaserules.Series{Count: 1}}, ""},
		"always rebinds, server stops":     {leaserules.DHCPClient{Standing: standing.InForce, History: entryproblem.DHCPHistory{ServerTest: entryproblem.ServerFellSilent}, Renewals: often, WasRebound: true}, unanswered},
		"DHCPv6":                           {leaserules.DHCPClient{Standing: standing.InForce, History: ipv6, Renewals: often}, unanswered},
		"refused":                          {leaserules.DHCPClient{Standing: standing.InForce, IsRefused: true}, podevent.DHCPRenewalEnded},
		"reboots during an outage":         {leaserules.DHCPClient{Standing: standing.InForce, HasUsedLease: true, Requests: often}, noLease},
		"monitors the server":              {leaserules.DHCPClient{Standing: standing.InForce, HasUsedLease: true, Requests: often, LastUse: now}, ""},
		"firmware has given up":            {leaserules.DHCPClient{Requests: longAgo}, "note:" + noLease},
		"uses only IPv6":                   {leaserules.DHCPClient{Requests: often, OtherUse: leaserules.UseOfIPv6}, "note:" + noLease},
		"has only IPv6 left":               {leaserules.DHCPClient{Standing: standing.Lapsed, History: silent, Requests: longAgo, IsAbandoned: true, OtherUse: leaserules.UseOfIPv6}, leaseLost},
		"has become static":                {leaserules.DHCPClient{Standing: standing.Lapsed, History: silent, IsAbandoned: true, Claims: often}, "note:" + leaseLost + " " + podevent.PortSecurityDropped},
		"dhclient rests":                   {leaserules.DHCPClient{Requests: leaserules.Series{Count: 4, Since: longAgo.Since, Last: now.Add(-450 * time.Second)}}, noLease},
		"had a lease before its restart":   {leaserules.DHCPClient{Requests: longAgo, HasUsedLease: true, OtherUse: leaserules.UseOfIPv6}, noLease},
		"has moved to a VLAN":              {leaserules.DHCPClient{Standing: standing.Lapsed, History: silent, Renewals: longAgo, OtherUse: tagged}, "note:" + leaseLost},
		"has a VLAN, and still asks":       {leaserules.DHCPClient{Standing: standing.Lapsed, History: silent, Requests: often, OtherUse: tagged}, leaseLost},
		"has a VLAN, and uses the address": {leaserules.DHCPClient{Standing: standing.Lapsed, History: silent, LastUse: often.Last, OtherUse: tagged}, leaseLost},
		"has a VLAN, and a new loss":       {leaserules.DHCPClient{Standing: standing.Lapsed, History: silent, LastHeld: often.Last, OtherUse: tagged}, leaseLost},
		"has moved after its restart":      {leaserules.DHCPClient{Requests: longAgo, HasUsedLease: true, OtherUse: tagged}, "note:" + noLease},
		"asks after its restart":           {leaserules.DHCPClient{Requests: often, HasUsedLease: true, OtherUse: tagged}, noLease},
		"one stray ARP":                    {leaserules.DHCPClient{Claims: leaserules.Series{}.With(often.Since)}, "note:" + podevent.PortSecurityDropped},
		"static, and asks too":             {leaserules.DHCPClient{Claims: often, Requests: often.With(now)}, noLease + " " + podevent.PortSecurityDropped},
		"static in audit mode":             {leaserules.DHCPClient{Claims: often, IsAudited: true}, ""},
	} {
		var got []string
		for _, p := range leaserules.LeaseProblems(now, "default/lan", []leaserules.DHCPClient{test.client}) {
			got = append(got, map[bool]string{true: "note:"}[p.Advisory]+p.Reason)
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestOnlyTheTrunksOwnNICWorksByItsVLANs(t *testing.T) {
	const entry = `{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","ip_addresses":["10.1.192.9/24"],"dhcp":{"state":%q},"nic":{"interface":%q}}`
	uses := leaserules.OtherUses(fmt.Sprintf(`{"a/lan":`+entry+`,"a/used":`+entry+`,"a/unused":`+entry+`,"a/other":`+entry+`}`,
		"open", "pod0123456789a", "bound", "0123456789a-t00", "open", "0123456789a-t01", "open", "net2"))
	if !strings.Contains(uses["a/lan"], "tagged VLANs") || uses["a/unused"]+uses["a/other"] != "" {
		t.Errorf("got %q", uses)
	}
}

func asksInVain(e *evidence.Evidence) {
	const problem = `"node_problems":{"problems":[{"reason":"DHCPNoLease","message":"x","dhcp":{"since":"2026-01-02T03:00:00Z"}}]},`
	e.Subject.Annotations[podnet.Annotation] = strings.Replace(e.Subject.Annotations[podnet.Annotation], `"dhcp":`, problem+`"dhcp":`, 1)
}

func TestServerThatMayIgnoreTheTestIsNotCalledDown(t *testing.T) {
	pod := healthy().Subject
	annotation, err := sitereport.Report{Verdict: sitereport.Reachable}.Write(pod.Annotations[podnet.Annotation], "default/lan")
	if err != nil {
		t.Fatal(err)
	}
	pod.Annotations[podnet.Annotation] = annotation
	for test, want := range map[entryproblem.ServerTest]string{entryproblem.ServerSilent: "server-down no-address", entryproblem.ServerFellSilent: finding.ServerDown.Name} {
		p := entryproblem.Problem{Reason: podevent.DHCPRenewalUnanswered, DHCP: entryproblem.DHCPHistory{Since: now, ServerTest: test}}
		if got := causeNamesOf(Recorded(Record{Pod: pod, NADKey: "default/lan", NodeProblems: []entryproblem.Problem{p}})[0]); got != want {
			t.Errorf("%s: got the cause %s, want %s", test, got, want)
		}
	}
}
