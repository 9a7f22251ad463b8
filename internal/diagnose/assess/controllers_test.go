// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestOnlyTheLeaderBacksEnforcement(t *testing.T) {
	working := dependency.States{{Name: dependency.Northbound}}
	failing := dependency.States{{Name: dependency.Northbound, Failing: true, Since: time.Unix(1, 0), LastError: "refused"}}
	retrying := dependency.States{{Name: dependency.APIRead, Since: time.Unix(1, 0), LastError: "refused"}}
	leads := DaemonAnswer{Leads: true, Dependencies: working}
	waits := DaemonAnswer{IsStandby: true, Dependencies: working}
	silent := DaemonAnswer{Err: context.DeadlineExceeded, IsSilent: true}
	forbidden := DaemonAnswer{Err: errors.New("forbidden")}
	ready := DaemonPod{Name: "b", Owner: "old", IsReady: true}
	unready := DaemonPod{Name: "b", Owner: "old", IsFailing: true}
	updated := DaemonPod{Name: "b", Owner: "new", IsFailing: true}
	// Pod a is ready in each case.
	for name, test := range map[string]struct {
		b                    DaemonPod
		ofA, ofB             DaemonAnswer
		doubt                string
		isRisk, isOwnFinding bool
	}{
		"in step":                     {b: ready, ofA: leads, ofB: waits},
		"not asked":                   {b: ready, ofA: forbidden, ofB: forbidden},
		"paused standby":              {b: ready, ofA: leads, ofB: silent},
		"paused leader":               {b: ready, ofA: waits, ofB: silent, doubt: "does not answer"},
		"no leader":                   {b: ready, ofA: waits, ofB: waits, doubt: noLeader},
		"behind":                      {b: ready, ofA: DaemonAnswer{Leads: true, Behind: "late"}, ofB: waits, doubt: "late"},
		"within a dependency's grace": {b: ready, ofA: DaemonAnswer{Leads: true, Dependencies: retrying}, ofB: waits, doubt: "refused"},
		"leader without a database":   {b: unready, ofA: waits, ofB: DaemonAnswer{Leads: true, Dependencies: failing}, doubt: "refused", isRisk: true},
		"unready, and not asked":      {b: unready, ofA: forbidden, ofB: forbidden, doubt: "not ready", isRisk: true},
		"rollout":                     {b: updated, ofA: leads, ofB: DaemonAnswer{IsStandby: true, Dependencies: failing}, isOwnFinding: true},
		"rollout from an older one":   {b: updated, ofA: DaemonAnswer{Dependencies: working}, ofB: DaemonAnswer{IsStandby: true, Dependencies: failing}, isOwnFinding: true},
		"rollout, and not asked":      {b: updated, ofA: forbidden, ofB: forbidden, doubt: "may be the one that leads"},
	} {
		d := &Daemons{
			Nodes:       map[string][]DaemonPod{"node1": {{Name: "node", IsReady: true}}},
			Controllers: map[string][]DaemonPod{"": {{Name: "a", Owner: "old", IsReady: true}, test.b}},
			Answers:     map[string]DaemonAnswer{"a": test.ofA, "b": test.ofB},
		}
		if got := d.EnforcementDoubt("node1"); !strings.Contains(got, test.doubt) || (got == "") != (test.doubt == "") {
			t.Errorf("%s: the doubt is %q, want %q", name, got, test.doubt)
		}
		if risks, own := d.Risks("node1"), d.OptionalRisks(); len(risks) > 0 != test.isRisk || len(own) > 0 != test.isOwnFinding {
			t.Errorf("%s: the workloads have the findings %+v, and the pods %+v", name, risks, own)
		}
	}
}

func TestEachZoneHasItsOwnDoubt(t *testing.T) {
	d := &Daemons{
		HasZones:    true,
		Controllers: map[string][]DaemonPod{"node1": {{Name: "a", IsReady: true}}, "node2": {{Name: "b", IsReady: true}}},
		Answers:     map[string]DaemonAnswer{"a": {Leads: true}, "b": {Err: context.DeadlineExceeded, IsSilent: true}},
	}
	if first, second := d.ControllerDoubt("node1"), d.ControllerDoubt("node2"); first != "" || second == "" {
		t.Errorf("the doubts are %q and %q, want only the second", first, second)
	}
}

func TestRejectedWorkloadIsNotReachable(t *testing.T) {
	for reason, want := range map[string]sitereport.Verdict{
		podevent.MACAddressInUse: sitereport.Unknown, podevent.DHCPClientIDInUse: sitereport.Unknown, podevent.AddressInUse: sitereport.Unknown,
		podevent.DuplicateAddress: sitereport.Unknown, podevent.IPFamilyTurnedOff: sitereport.Unknown, podevent.NICUnplugged: sitereport.Unknown,
		podevent.AddressContested: sitereport.Reachable, podevent.ForeignMACDropped: sitereport.Reachable,
	} {
		findings := []finding.Finding{{Reason: reason, Impact: finding.RowOf(reason).Impact}}
		if got := AttachmentVerdict(sitereport.Reachable, PortPinned, findings); got != want {
			t.Errorf("%s: got %s, want %s", reason, got, want)
		}
	}
}

func TestWorkloadWithDeadGatewayIsNotReachable(t *testing.T) {
	for impact, want := range map[finding.Impact]sitereport.Verdict{finding.Outage: sitereport.Unknown, finding.Advice: sitereport.Reachable} {
		findings := []finding.Finding{{Reason: podevent.GatewaySilent, Impact: impact}}
		if got := AttachmentVerdict(sitereport.Reachable, PortPinned, findings); got != want {
			t.Errorf("%s: got %s, want %s", impact, got, want)
		}
	}
}

func TestAbsentNodeDaemonMayHideAnOutage(t *testing.T) {
	daemon := failed(podevent.NodeDaemonNotReady, "it does not answer").withImpact(finding.AtRisk)
	daemon.Place = finding.PlaceDaemon
	recorded := resultOf(finding.Finding{Reason: podevent.SiteUnreachable, Impact: finding.Outage})
	for want, results := range map[string]Results{"has taken another address": {daemon}, "the outage SiteUnreachable": {daemon, recorded}} {
		results.withoutNodeReports(true)
		if got := results[0].Message(); !strings.Contains(got, "unknown whether the workload is cut off") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSilentControllerHasTimedOut(t *testing.T) {
	for err, want := range map[error]string{context.DeadlineExceeded: "does not answer: timed out", errors.New("refused"): "does not answer: refused"} {
		e := healthy()
		e.Controller = nil
		e.ControllerError = err
		for _, got := range []string{tracedAt(e, finding.PlaceController).Message(), DaemonAnswer{Err: err, IsSilent: true}.ControllerDoubt()} {
			if !strings.HasSuffix(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}
