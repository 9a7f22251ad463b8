// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package traceview

import (
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestTraceBeginsWithItsConclusion(t *testing.T) {
	const width = 80
	long := strings.Repeat("a frame is dropped, ", 40)
	for impact, fails := range map[finding.Impact]bool{finding.Outage: true, finding.Advice: false} {
		traced := Attachment{
			Findings: []assess.Row{
				{Place: finding.PlaceMapping, Verdict: assess.OK, Evidence: "br-ex"},
				{Place: finding.PlaceNetwork, Verdict: assess.OK, Evidence: "VLAN 10"},
				{Place: finding.PlaceMTU, Verdict: assess.Warning, Evidence: "no finding says this"},
				{Place: finding.PlaceDrops, Verdict: assess.Warning, Evidence: long + "twice"},
			},
			Assessment: []finding.Finding{{
				Reason: "Dropped", Impact: impact, Observations: []finding.Observation{{Text: long + "twice"}},
				Remedies: []finding.Remedy{{Text: long + "so grant it"}},
			}},
		}
		text := traced.Text(time.Now(), width)
		if (traced.Failure() != nil) != fails || strings.Contains(text, "nothing has failed") == fails || !strings.HasPrefix(text, "\n"+impact.Heading()) {
			t.Errorf("%s: the error is %v after:\n%s", impact, traced.Failure(), text)
		}
		for _, want := range []string{"twice", "it\n", "see Dropped above", "no finding says this", "VLAN 10"} {
			if strings.Count(text, want) != 1 {
				t.Errorf("%s: want %q once:\n%s", impact, want, text)
			}
		}
		if strings.Contains(text, "br-ex") == fails || strings.Contains(text, "1 more check") != fails {
			t.Errorf("%s: only a trace that fails should count its passed checks:\n%s", impact, text)
		}
		for line := range strings.SplitSeq(text, "\n") {
			if len(line) > width {
				t.Errorf("this line is longer than %d characters: %s", width, line)
			}
		}
	}
}

func TestTraceWithDisabledObservers(t *testing.T) {
	recorded := &status.Attachment{MAC: "02:00:00:00:00:01", Reachability: status.ReachabilityUnknown, DisabledObservers: []string{"problems"}}
	call := []assess.Row{{Place: finding.PlaceCall, Verdict: assess.Unknown, Evidence: "no address", TurnedOff: observer.Trace}}
	starting := []finding.Finding{{Reason: podevent.PodStarting, Impact: finding.Advice, Observations: []finding.Observation{{Text: "no address"}}}}
	for want, test := range map[string]struct {
		traced Attachment
		fails  bool
	}{
		"turned-off; observers turned off: problems, trace\n": {traced: Attachment{Status: recorded, DisabledObservers: observer.Set{observer.Problems, observer.Trace}}},
		"turned-off; observers turned off: problems\n":        {traced: Attachment{Status: recorded}},
		"unknown; observers turned off: trace\n":              {traced: Attachment{Status: recorded, DisabledObservers: observer.Set{observer.Trace}}},
		"this check is turned off; see PodStarting above":     {traced: Attachment{Findings: call, Assessment: starting}, fails: true},
		"1 check turned off":                                  {traced: Attachment{Findings: call}},
	} {
		text := test.traced.Text(time.Now(), 200)
		if err := test.traced.Failure(); !strings.Contains(text, want) || (err != nil) != test.fails {
			t.Errorf("want %q, and got the error %v after:\n%s", want, err, text)
		}
	}
}
