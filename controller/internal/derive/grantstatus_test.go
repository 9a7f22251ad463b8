// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// TestCostOfCountingOneRecord compares allocations, which a busy machine doesn't change.
func TestCostOfCountingOneRecord(t *testing.T) {
	few := allocationsToCountRecord(t, 10)
	many := allocationsToCountRecord(t, 3000)
	if many > few+5 { // With the race detector, a sync.Pool drops objects at random.
		t.Errorf("a change takes %v allocations among 10 records, but %v among 3000", few, many)
	}
}

func allocationsToCountRecord(t *testing.T, records int) float64 {
	const grant = `
kind: NetworkGrant
metadata: {name: g, uid: g}
spec:
  network: {name: net}
  namespaces: [ns]
  ranges: [{addresses: 10.0.0.0/16, subnet: 10.0.0.0/16}]
  adoption: {enabled: true}`
	st := New(Options{PluginType: "ovn-k8s-cni-overlay"})
	for o, from := range fixture.Objects(t, fixture.NAD) {
		st.SetNAD(o, from)
	}
	for o, from := range fixture.Objects(t, grant) {
		st.SetGrant(o.Name, from)
	}
	st.UpdateRanges()
	all := map[string]*adopted.Record{}
	addr := netip.MustParseAddr("10.0.0.1")
	for n := range records {
		all[fmt.Sprint(n)] = &adopted.Record{Holder: adopted.Holder{Network: "net", Namespace: "ns", MAC: fmt.Sprint(n)}, Addr: addr}
		addr = addr.Next()
	}
	st.SetAdoptions(all)
	wantUsed := func(want int) {
		if got := st.TakeGrantStatuses()["g"].Used; got != int64(want) {
			t.Fatalf("%d addresses are used, want %d", got, want)
		}
	}
	return testing.AllocsPerRun(100, func() {
		st.SetAdoption("5", nil)
		wantUsed(records - 1)
		st.SetAdoption("5", all["5"])
		wantUsed(records)
	})
}
