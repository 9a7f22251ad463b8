// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestStatus(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	const earlier, later = "2026-01-01T00:00:00Z", "2026-01-02T03:04:05Z"
	condition := func(zone, status, reason, message, transition string) map[string]any {
		return map[string]any{"type": "Ready-In-Zone-" + zone, "status": status, "observedGeneration": int64(7), "reason": reason,
			"message": message, "lastTransitionTime": transition}
	}
	const applied = "The rules are in OVN's northbound database."
	good := func(transition string) map[string]any {
		return condition("global", "True", "Success", applied, transition)
	}
	const appliedQoS = "The rules are in OVN's northbound database while a selected pod has an address."
	goodQoS := condition("global", "True", "Success", appliedQoS, earlier)
	bad := condition("global", "False", "Failed", qosNotApplied+"; A: a; B: b", later)
	for name, test := range map[string]struct {
		kind, zone string
		before     any // status
		problems   map[string]string
		want       map[string]any // nil for no change
	}{
		"new":            {KindPolicy, "", nil, nil, map[string]any{"conditions": []any{good(later)}}},
		"as it is":       {KindPolicy, "", map[string]any{"conditions": []any{good(earlier)}}, nil, nil},
		"QoS":            {KindQoS, "", map[string]any{"conditions": []any{goodQoS}}, nil, map[string]any{"status": qosApplied, "conditions": []any{goodQoS}}},
		"QoS as it is":   {KindQoS, "", map[string]any{"status": qosApplied, "conditions": []any{goodQoS}}, nil, nil},
		"QoS in a zone":  {KindQoS, "z", nil, nil, map[string]any{"conditions": []any{condition("z", "True", "Success", appliedQoS, later)}}},
		"problems":       {KindQoS, "", map[string]any{"conditions": []any{good(earlier)}}, map[string]string{"B": "b", "A": "a"}, map[string]any{"status": qosNotApplied, "conditions": []any{bad}}},
		"nonsense":       {KindPolicy, "", map[string]any{"conditions": "x"}, nil, map[string]any{"conditions": []any{good(later)}}},
		"more nonsense":  {KindPolicy, "", "x", nil, map[string]any{"conditions": []any{good(later)}}},
		"another zone's": {KindPolicy, "", map[string]any{"conditions": []any{condition("z", "True", "Success", applied, earlier)}}, nil, map[string]any{"conditions": []any{good(later)}}},
	} {
		t.Run(name, func(t *testing.T) {
			u := &unstructured.Unstructured{Object: map[string]any{"kind": test.kind, "metadata": map[string]any{"generation": int64(7)}, "status": test.before}}
			got, changed := statusOf(u, author{zone: test.zone}, test.problems, now)
			if !changed {
				got = nil
			}
			if d := cmp.Diff(test.want, got); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

func TestCut(t *testing.T) {
	long := strings.Repeat("ä", 20)
	for most := 3; most <= len(long); most++ {
		if got := cut(long, most); len(got) > most || !utf8.ValidString(got) {
			t.Errorf("cut at %d: %q", most, got)
		}
	}
	if got := cut(long, len(long)); got != long {
		t.Errorf("got %q", got)
	}
}

func TestTrimDropsConditionsOfOtherZones(t *testing.T) {
	w := &Writer{author: author{zone: "node2", plugin: "ovn-dhcp"}}
	types := []string{"Ready-In-Zone-node1", "Ready-In-Zone-node2", "ovn-dhcp-Ready-In-Zone-node1", "ovn-dhcp-Ready-In-Zone-node2"}
	var conditions []any
	for _, name := range types {
		conditions = append(conditions, map[string]any{"type": name})
	}
	want := slices.Clone(conditions)
	want[0], want[2] = nil, nil
	qos := &unstructured.Unstructured{Object: map[string]any{"kind": KindQoS, "status": map[string]any{"conditions": conditions}}}
	w.TrimConditions(qos)
	got, _, _ := unstructured.NestedFieldNoCopy(qos.Object, "status", "conditions")
	if d := cmp.Diff(any(want), got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}
