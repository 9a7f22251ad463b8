// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"fmt"
	"slices"
	"testing"
)

// TestMergeKeepsLastingHost has the target of a migration collect the reports of a source with many short-lived hosts.
func TestMergeKeepsLastingHost(t *testing.T) {
	const lasting = "02:00:00:00:01:00"
	var collected Report
	for i := range 2 * MaxMACs {
		collected = collected.Merge(Report{MACs: []string{lasting, fmt.Sprintf("02:00:00:00:00:%02x", i)}})
		if !slices.Contains(collected.MACs, lasting) || len(collected.MACs) != min(i+2, MaxMACs) {
			t.Fatalf("report %d has left %d addresses, from %s on", i, len(collected.MACs), collected.MACs[0])
		}
	}
}

func TestOrderOfMACsIsNoChange(t *testing.T) {
	const a, b = "02:00:00:00:00:01", "02:00:00:00:00:02"
	r := &Report{MACs: []string{a, b}}
	if !r.Equal(&Report{MACs: []string{b, a}}) || r.Equal(&Report{MACs: []string{b}}) {
		t.Error("reports must be equal exactly if they have the same addresses")
	}
}
