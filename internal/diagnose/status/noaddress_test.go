// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestGuestsWithoutAddress(t *testing.T) {
	const (
		entry   = `{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp",%s}`
		open    = `"dhcp":{"state":"open"},"nic":{"interface":"net1"}`
		bound   = `"ip_addresses":["10.1.192.9/24"],"dhcp":{"state":"bound"}`
		station = `,"stations":[{"mac":"02:00:00:00:00:01","address":"10.1.192.8/24","state":"bound"}]`
		asks    = `,"node_problems":{"problems":[{"reason":"DHCPNoLease","message":"x","dhcp":{"since":"2026-01-02T03:00:00Z"}}]}`
		audited = `,"audit_grant":{},"audit_report":{"observed":true,"would_drop":["forwarded"],"findings":{"forwarded":{"last":"2026-01-01T18:04:05Z"}}}`
	)
	for name, test := range map[string]struct {
		fields, event string
		age           time.Duration
		works         bool
		end           string
	}{
		"idle":                 {open, "", 0, true, "open - open -"},
		"only a station":       {open + station, podevent.DHCPProbeExpired, 0, true, "open - open -"},
		"booting":              {open, podevent.StartedWithoutLease, 0, true, "note:StartedWithoutLease (0s ago)"},
		"asks in vain":         {open + asks, "", 0, false, "open DHCPNoLease"},
		"has just got a lease": {bound + asks, "", 0, true, "address -"},
		"starts over":          {`"dhcp":{"state":"open","renewal":{"lapsed":"10.1.192.9"}}`, "", 0, false, "lost - open DHCPLeaseLost"},
		"has released":         {`"dhcp":{"state":"open","renewal":{"lapsed":"10.1.192.9","doubted":true}}`, "", 0, true, "open - open -"},
		"bridged late":         {bound, podevent.GuestNotConnected, 0, true, "address -"},
		"recent drop":          {bound, podevent.PortSecurityDropped, time.Minute, true, "note:PortSecurityDropped (1m0s ago)"},
		"past drop":            {bound, podevent.PortSecurityDropped, 12 * time.Minute, true, "address -"},
		"nightly job":          {bound + audited, "", 0, true, "audit:not-ready would-drop:forwarded (9h0m0s ago)"},
	} {
		p := pod("web", "", fmt.Sprintf(`{"default/lan":`+entry+`}`, test.fields))
		p.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
		var reported Problems
		if test.event != "" {
			reported.Add(warning("web", test.event, "x", now.Add(-test.age)))
		}
		a := Of(p, served, reported)[0].At(now)
		row := strings.Join((&table{now: func() time.Time { return now }}).row(a), " ")
		if a.Works() != test.works || !strings.HasSuffix(row, test.end) {
			t.Errorf("%s: works = %v with the row %q, want %v and the end %q", name, a.Works(), row, test.works, test.end)
		}
	}
}
