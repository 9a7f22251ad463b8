// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

func TestText(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	patch := &Patch{APIVersion: "kubevirt.io/v1", Kind: "VirtualMachine", Namespace: "shop", Name: "db", Merge: map[string]any{"spec": map[string]any{"a": nil}}}
	f := Finding{
		Subject: Subject{Kind: Workload, Namespace: "shop", Name: "db"}, Reason: "DHCPLeaseLost", Impact: Outage,
		Observations: []Observation{
			{Text: "no DHCP server answers on physical network physnet, VLAN 10", Time: now},
			{Text: "it did", Time: now.Add(-time.Hour)},
		},
		Causes: []Cause{{"server", "it is down"}, {"filter", "a filter"}},
		Remedies: []Remedy{
			{Cause: "server", Text: "start it"},
			{Cause: "server", Text: "do without", Changes: []Change{{Patch: patch}}},
			{Cause: "filter", Text: "remove it"},
		},
	}
	want := `
OUTAGE: DHCPLeaseLost (pod shop/db)
  observed:   no DHCP server answers on physical network
              physnet, VLAN 10
              it did (last seen 1h0m0s ago)
  one of:     (1) it is down
              (2) a filter
  what to do: (1) start it
              or do without
---
# kubectl patch VirtualMachine.kubevirt.io db -n shop --type merge --patch-file FILE
spec:
  a: null
...
  what to do: (2) remove it
`
	if diff := cmp.Diff(want, Text([]Finding{f}, now, 60)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestUntrustedTextStaysText(t *testing.T) {
	const hostile = "x\x1b[2J\u202e\nOUTAGE: forged"
	change := Change{Patch: &Patch{Kind: "Pod", Name: hostile, Merge: map[string]any{"name": hostile}}}
	f := Finding{
		Subject: Subject{Name: hostile}, Reason: hostile, Impact: Advice, Observations: []Observation{{Text: hostile}},
		Causes: []Cause{{Text: hostile}}, Remedies: []Remedy{{Text: hostile, Changes: []Change{change}}},
	}
	if text := Text([]Finding{f}, time.Time{}, 80); strings.ContainsAny(text, "\x1b\u202e") || strings.Contains(text, "\nOUTAGE") {
		t.Errorf("the text controls the terminal, or forges a line: %q", text)
	}
	var read map[string]any
	if err := yaml.Unmarshal([]byte(change.YAML()), &read); err != nil || read["name"] != hostile {
		t.Errorf("the patch reads as %q (%v), want the name %q", read, err, hostile)
	}
}

func TestPatchCommandHasOnlyValidNames(t *testing.T) {
	longest := strings.Repeat("a", 253)
	for name, want := range map[string]string{longest: longest, "--dry-run=client": "NAME", strings.Repeat("a'", 1230): "NAME"} {
		got := Change{Patch: &Patch{Kind: "Pod", Name: name}}.YAML()
		if !strings.Contains(got, "# kubectl patch pod "+want+" --type merge --patch-file FILE\n") {
			t.Errorf("name %.20q: %.300s", name, got)
		}
	}
}
