// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditrules

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestAuditWithDisabledObservers(t *testing.T) {
	watched := &audit.Report{Observed: true}
	for name, test := range map[string]struct {
		disabled    observer.Set
		report      *audit.Report
		state, note string
		isTurnedOff bool
	}{
		"pending":                {nil, nil, assess.AuditPending, "if that lasts", false},
		"audit":                  {observer.Set{observer.Audit}, nil, assess.AuditPending, "the observer audit is turned off", true},
		"the port is still open": {observer.Set{observer.Audit}, watched, assess.AuditReady, "", false},
		"problems":               {observer.Set{observer.Problems}, watched, assess.AuditReady, "an outage can go unnoticed", false},
	} {
		facts := auditFactsOf(newAuditCase("shop"))
		r := facts.Records[0]
		r.Entry.Addrs = []netip.Prefix{netip.MustParsePrefix("192.0.2.9/24")}
		r.Entry.DHCP.State = podnet.StateBound
		r.Audit.Report = test.report
		r.DisabledObservers = test.disabled
		if w := facts.describe(r); w.State != test.state || w.TurnedOff != test.isTurnedOff || !strings.Contains(strings.Join(w.Notes, "; "), test.note) {
			t.Errorf("%s: got %+v", name, w)
		}
	}
}
