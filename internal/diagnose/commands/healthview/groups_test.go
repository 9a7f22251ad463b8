// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestFailedStartsAreGroupedByTheirError(t *testing.T) {
	var h healthrules.Health
	add := func(pod, message string) {
		h.Findings = append(h.Findings, finding.Finding{
			Subject: finding.Subject{Kind: finding.Workload, Name: pod}, Reason: podevent.FailedCreatePodSandBox, Impact: finding.Outage,
			Observations: []finding.Observation{{Text: message}},
		})
	}
	for i := range 7 {
		add(fmt.Sprint("typo", i), fmt.Sprintf(`pod a/typo%d: unknown field "ip"`, i))
	}
	add("honest", "the plugin has stopped")
	text := Screen{Health: h, Width: 80}.Text()
	if !strings.Contains(text, "7 cases") || !strings.Contains(text, "stopped") {
		t.Errorf("the typos hide the other error:\n%s", text)
	}
}

func TestOneNamespaceDoesNotFillTheScreen(t *testing.T) {
	about := func(namespace, reason string, impact finding.Impact) finding.Finding {
		return finding.Finding{Subject: finding.Subject{Kind: finding.Workload, Namespace: namespace}, Reason: reason, Impact: impact}
	}
	for want, others := range map[string][]finding.Finding{
		"A B C": nil,
		"A X Y": {about("x", "X", finding.Outage), about("y", "Y", finding.Outage)},
		"A B X": {about("x", "X", finding.AtRisk), about("y", "Y", finding.AtRisk)},
		"A D B": {about("x", "D", finding.Outage)},
	} {
		var h healthrules.Health
		for _, reason := range []string{"A", "B", "C", "D"} {
			h.Findings = append(h.Findings, about("shop", reason, finding.Outage))
		}
		h.Findings = append(h.Findings, others...)
		if got := strings.Join(reasonsOf(groupFindings(h)[:3]), " "); got != want {
			t.Errorf("the screen shows %s, want %s", got, want)
		}
	}
}
