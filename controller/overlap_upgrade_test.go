// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// v0.3.0 served layer2 networks with nested subnets on one VLAN. Neither may lose its service in an upgrade.
func TestExistingOverlapStaysServed(t *testing.T) {
	inner := overlayBeside("inner", "192.0.2.0/24", "192.0.2.128/25", "10.1.0.50", "10.1.0.51")
	key := rowgroup.Network("inner").String()
	var rows nbdb.Rows
	startBench(t, func(b *bench) { rows = b.derivedRows()[key] }, inner)
	startBench(t, func(b *bench) {
		b.change(inner)
		b.wantProblem("while the inner network is new", "192.0.2.128/25 is in use")
		b.stop()
		change, err := nbdb.Diff(key, b.db.Rows(key, rows), rows)
		if err == nil {
			err = b.db.Apply(b.t.Context(), change)
		}
		if err != nil || change.Empty() {
			b.t.Fatalf("write the earlier rows: %v: %v", change, err)
		}
		b.start()
		b.wantProblem("when both have their routers", "")
		b.change(overlayBeside("inner", "192.0.2.0/24", "192.0.2.0/25", "10.1.0.50", "10.1.0.51"))
		b.wantProblem("when it moves within the other", "192.0.2.0/25 is in use")
	}, overlayNAD)
}
