// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

func TestDisabledObservers(t *testing.T) {
	for name, test := range map[string]struct {
		disabled  observer.Set
		isGranted bool
		// end is that of the row with -o wide, and port the value in the column PORT.
		reachability, port, end string
	}{
		"none":             {nil, false, Reachable, "address", "reachable -"},
		"drops":            {observer.Set{observer.Drops}, false, Reachable, "address", "reachable (turned off: drops)"},
		"problems":         {observer.Set{observer.Problems}, false, ReachabilityUnknown, "address", "turned-off (turned off: problems)"},
		"site-probes":      {observer.Set{observer.SiteProbes}, false, ReachabilityUnknown, "address", "turned-off (turned off: site-probes)"},
		"audit":            {observer.Set{observer.Audit}, false, Reachable, "address", "reachable -"},
		"audit is granted": {observer.Set{observer.Audit}, true, Reachable, "audit:turned-off", "reachable (turned off: audit)"},
		"audit is pending": {nil, true, Reachable, "audit:pending", "reachable -"},
	} {
		t.Run(name, func(t *testing.T) {
			annotation := entry("10.1.192.9/24", "bound")
			if test.isGranted {
				annotation = strings.Replace(annotation, `"ipam_mode"`, `"audit_grant":{},"ipam_mode"`, 1)
			}
			measured := sitereport.Report{Verdict: sitereport.Reachable}
			if test.disabled.Has(observer.SiteProbes) {
				measured.Verdict = sitereport.Unknown
			}
			annotation, err := measured.Write(annotation, "default/lan")
			if err != nil {
				t.Fatal(err)
			}
			annotation, err = observer.WriteDisabled(annotation, "default/lan", test.disabled)
			if err != nil {
				t.Fatal(err)
			}
			a := Of(pod("web", "default/lan", annotation), served, Problems{})[0]
			if a.Reachability != test.reachability || !a.Works() || test.isGranted && a.Audit.State != assess.AuditPending {
				t.Errorf("got %+v", a)
			}
			row := strings.Join((&table{wide: true, now: time.Now}).row(a), " ")
			if !strings.HasSuffix(row, " "+test.end) || !strings.Contains(row, " "+test.port+" ") {
				t.Errorf("got the row %q, want %q and %q", row, test.port, test.end)
			}
		})
	}
}
