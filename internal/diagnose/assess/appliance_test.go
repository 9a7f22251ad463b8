// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestDiagnoseAppliance(t *testing.T) {
	type change func(*evidence.Evidence)
	withFields := func(fields string) change {
		return func(e *evidence.Evidence) {
			e.Subject.Annotations[podnet.Annotation] = strings.Replace(e.Subject.Annotations[podnet.Annotation], `"ipam_mode"`, fields+`,"ipam_mode"`, 1)
		}
	}
	granted := func(privileges string) change {
		return withFields(`"static":{"appliance":{"all":true},"grant":{"appliance":{` + privileges + `}}}`)
	}
	asks := func(e *evidence.Evidence) { e.Subject.Annotations[selection.ApplianceAnnotation] = "true" }
	grantedOnWAN := func(e *evidence.Evidence) {
		e.Subject.Annotations[podnet.Annotation] = `{"default/wan":{"mac_address":"7e:c9:bb:84:00:56","ipam_mode":"dhcp",` +
			`"static":{"appliance":{"all":true},"grant":{"appliance":{"stations":2}}}},` + e.Subject.Annotations[podnet.Annotation][1:]
	}
	event := func(text string) change {
		return func(e *evidence.Evidence) { e.Events = append(e.Events, podevent.ParseProblem(text)) }
	}
	withFacts := func(facts string) change { return func(e *evidence.Evidence) { e.Events[0].Facts = facts } }
	rejected := func(e *evidence.Evidence) {
		failing(e, evidence.StepAwaitGrant, "namespace default may not route 10.8.0.0/16")
		e.Subject.Annotations = map[string]string{}
	}
	unseen := func(e *evidence.Evidence) { e.Node.StationsUnseen = true }
	const station = "02:57:00:00:00:01"
	listed := withFields(`"stations":[{"mac":"` + station + `","state":"open"}]`)
	for name, test := range map[string]struct {
		changes []change
		place   string
		// want is in the finding's evidence or remedy. "" means that the finding has no remedy.
		want string
	}{
		"nothing is granted":            {[]change{asks, granted("")}, "port security", "grant them to namespace default in a NetworkGrant for network lan"},
		"granted on another network":    {[]change{asks, granted(""), grantedOnWAN}, "port security", ""},
		"rejected":                      {[]change{rejected, asks}, "lease", "docs/guides/appliances.md"},
		"asks after its start":          {[]change{asks}, "address", "or privileges has changed"},
		"a foreign MAC address":         {[]change{event("ForeignMACDropped: network lan: grant stations")}, "port security", "grant stations"},
		"a virtual MAC address":         {[]change{event("VirtualMACDropped: network lan: grant virtualMACs")}, "port security", "grant virtualMACs"},
		"one on another network":        {[]change{event("ForeignMACDropped: network wan: grant stations")}, "port security", ""},
		"one that has become a station": {[]change{asks, granted(`"stations":2`), listed, event("ForeignMACDropped: network lan: " + station)}, "port security", ""},
		"a rejected station":            {[]change{asks, granted(`"stations":2`), event("StationRejected: network lan: it is full")}, "stations", "it is full"},
		"one of another NIC":            {[]change{asks, granted(`"stations":2`), event("StationRejected: network wan: it is full")}, "stations", ""},
		"facts name this NIC":           {[]change{event("ForeignMACDropped: in other words"), withFacts(`[{"attachment":"default/lan"}]`)}, "port security", "in other words"},
		"facts name a second NIC":       {[]change{event("ForeignMACDropped: network lan: grant stations"), withFacts(`[{"attachment":"default/lan/1"}]`)}, "port security", ""},
		"facts name a station": {[]change{
			asks, granted(`"stations":2`), listed, event("ForeignMACDropped: network lan: in other words"),
			withFacts(`[{"attachment":"default/lan","mac":"` + station + `"}]`),
		}, "port security", ""},
		"only the words name a station": {[]change{
			asks, granted(`"stations":2`), listed, event("StationRejected: network lan: its address is that of " + station),
			withFacts(`[{"attachment":"default/lan","mac":"02:57:00:00:00:02"}]`),
		}, "stations", "its address is that of"},
		"stations that can't be seen": {[]change{asks, granted(`"stations":2`), unseen}, "stations", "learn: off"},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthy()
			for _, change := range test.changes {
				change(e)
			}
			findings := diagnose(now, *e)
			i := slices.IndexFunc(findings, func(f Row) bool { return f.Place == test.place })
			if i < 0 {
				t.Fatalf("there is no finding at %s:\n%s", test.place, textOf(findings))
			}
			f := findings[i]
			if (f.Remedy == "") != (test.want == "") || !strings.Contains(f.Evidence+f.Remedy, test.want) {
				t.Errorf("want %q at %s:\n%s", test.want, test.place, textOf(findings))
			}
		})
	}
}
