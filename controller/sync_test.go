// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

func TestBatchesLimitNewPorts(t *testing.T) {
	network, set := rowgroup.Network("lan"), rowgroup.AddressSet("lan", "a1")
	keys := map[rowgroup.Key]bool{network: true, set: true}
	existing := map[rowgroup.Key]bool{}
	for i := range 2*maxNewPorts + 1 {
		old := rowgroup.Port("ns/lan", "ns", fmt.Sprint("old", i))
		existing[old] = true
		keys[old] = true
		keys[rowgroup.Port("ns/lan", "ns", fmt.Sprint("new", i))] = true
	}
	got := batches(keys, func(k rowgroup.Key) bool { return existing[k] })
	var sizes []int
	for _, batch := range got {
		sizes = append(sizes, len(batch))
	}
	if want := []int{1, 1 + len(existing) + maxNewPorts, maxNewPorts, 1}; !slices.Equal(sizes, want) {
		t.Fatalf("the batches have %v keys, want %v", sizes, want)
	}
	if got[0][0] != network || !slices.Contains(got[1], set) {
		t.Errorf("the first batch is %v, and the second has the address set: %v", got[0], slices.Contains(got[1], set))
	}
	for _, k := range slices.Concat(got[2:]...) {
		if existing[k] {
			t.Errorf("%s is not changed together with the other existing rows", k)
		}
	}
	left := maps.Clone(keys)
	for _, k := range slices.Concat(got...) {
		delete(left, k)
	}
	if len(left) > 0 {
		t.Errorf("no batch has %v", left)
	}
}
