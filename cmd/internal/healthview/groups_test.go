// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/healthrules"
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
	add("honest", "no DHCP server answers"+strings.Repeat(" at all", 50)+"; cause: stopped")
	text := Screen{Health: h, Width: 80}.Text()
	if !strings.Contains(text, "7 cases") || !strings.Contains(text, "stopped") {
		t.Errorf("the typos hide the stopped server:\n%s", text)
	}
}
