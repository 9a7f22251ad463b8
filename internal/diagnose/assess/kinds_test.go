// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestFailsExactlyIfBroken has attachments that work in spite of something, and broken ones that few places notice.
func TestFailsExactlyIfBroken(t *testing.T) {
	type change = func(*evidence.Evidence)
	guest := func(e *evidence.Evidence) {
		e.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
	}
	target := func(e *evidence.Evidence) { e.Controller.Port.Disabled = true }
	noLease := func(e *evidence.Evidence) {
		e.Subject.Annotations[podnet.Annotation] = strings.Replace(lost, "lost", "open", 1)
		e.Node.Address = netip.Prefix{}
	}
	overlay := func(e *evidence.Evidence) { *e = *healthyOverlay() }
	noServer := func(e *evidence.Evidence) { e.Node.Servers.Servers = nil }
	routedSilence := func(relay outcome.Result) change {
		return func(e *evidence.Evidence) {
			o := siterules.Observation{Peer: gateway, IsRouted: true, Reply: outcome.Failed, HasAnswered: true}
			o.Relay = relay
			e.Node.Reachability = siterules.ReachabilityOf(o, true)
		}
	}
	advisory := func(reason string) change {
		return func(e *evidence.Evidence) { e.Controller.Advisories = map[string]string{reason: "x"} }
	}
	noIngress := func(e *evidence.Evidence) {
		e.Controller.Policies = []evidence.Policy{{Name: "default/deny", Isolates: []string{"Ingress"}}}
	}
	mistakenKey := func(e *evidence.Evidence) { e.NADConfig = strings.Replace(lan, `"vlanID"`, `"mut":1400,"vlanID"`, 1) }
	notAdded := func(e *evidence.Evidence) { failing(e, "", "") }
	mayNotAsk := func(e *evidence.Evidence) {
		e.Node = nil
		e.NodeError = apierrors.NewForbidden(schema.GroupResource{}, "", nil)
	}
	oldEvent := func(e *evidence.Evidence) {
		e.Events = []podevent.Problem{podevent.ParseProblem(`X: failed to find plugin "ovn-k8s-cni-overlay" in path [/x]`)}
	}
	hanging := func(e *evidence.Evidence) { e.Node.Add = &evidence.Add{Began: now.Add(-time.Minute), Step: "plug"} }
	for name, test := range map[string]struct {
		changes []change
		place   string // where it stops; "" for nowhere
	}{
		"guest":                        {[]change{guest}, ""},
		"holder of a contested one":    {[]change{advisory("AddressContested")}, ""},
		"guest with many addresses":    {[]change{guest, advisory("TooManyAddresses")}, ""},
		"further address refused":      {[]change{guest, advisory("AddressRefused")}, ""},
		"client without ingress":       {[]change{noIngress}, ""},
		"mistaken key, running pod":    {[]change{mistakenKey}, ""},
		"mistaken key, new pod":        {[]change{mistakenKey, notAdded}, "network"},
		"Event outlives its cause":     {[]change{mayNotAsk, oldEvent}, ""},
		"no address, may not ask":      {[]change{notAdded, mayNotAsk}, finding.PlaceCall},
		"ADD hangs":                    {[]change{notAdded, hanging}, finding.PlaceCall},
		"guest without a lease":        {[]change{guest, noLease, asksInVain}, "lease"},
		"target without a lease":       {[]change{guest, noLease, target}, ""},
		"guest while server is down":   {[]change{guest, noServer}, ""},
		"guest is cut off":             {[]change{guest, noServer, cutOff}, finding.PlaceGateway},
		"source's node is cut off":     {[]change{guest, target, noServer, cutOff}, finding.PlaceGateway},
		"overlay while server is down": {[]change{overlay, noServer}, ""},
		"overlay is cut off":           {[]change{overlay, noServer, routedSilence(outcome.Failed)}, finding.PlaceGateway},
		"policy may stop the test":     {[]change{overlay, routedSilence(outcome.Passed), noIngress}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthy()
			for _, change := range test.changes {
				change(e)
			}
			findings := diagnose(now, *e)
			var place string
			if stop := Stop(findings); stop != nil {
				place = stop.Place
			}
			if place != test.place {
				t.Errorf("it stops at %q, want %q:\n%s", place, test.place, textOf(findings))
			}
			if test.place == "" && slices.ContainsFunc(findings, func(f Row) bool { return f.Verdict == Pending }) {
				t.Errorf("a check of a working attachment is pending:\n%s", textOf(findings))
			}
		})
	}
}

// TestUnfinishedTestOfTheSiteIsReported checks that a test for which the node had no time doesn't count as unnecessary.
func TestUnfinishedTestOfTheSiteIsReported(t *testing.T) {
	e := healthy()
	e.Node.Reachability = nil
	e.Node.Servers.Servers = nil
	e.Node.SiteUntested = "context deadline exceeded"
	findings := diagnose(now, *e)
	reported := slices.ContainsFunc(findings, func(f Row) bool {
		return f.Place == finding.PlaceGateway && f.Verdict == Unknown && strings.Contains(f.Evidence, e.Node.SiteUntested)
	})
	if !reported {
		t.Errorf("the gateway is not unknown:\n%s", textOf(findings))
	}
}
