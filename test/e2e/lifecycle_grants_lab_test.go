// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// changeGrants is an event of TestLifecycle. The first time, it moves the ranges from the flag into NetworkGrants. The second
// time, it narrows and then closes them while the controllers run. The third time, it deletes them.
func (w *lifecycleWorld) changeGrants() {
	w.grantEvents++
	switch w.grantEvents {
	case 1:
		w.startGrantWitnesses()
		w.applyRangesAsGrants(lifecycleRanges)
		changeRanges("[]")(w)
	case 2:
		w.applyRangesAsGrants(narrowRanges(lifecycleRanges))
		w.applyRangesAsGrants(closeRanges(narrowRanges(lifecycleRanges)))
	default:
		for i := range w.parseRanges(lifecycleRanges) {
			w.deleteObject(v1alpha1.NetworkGrantKind, "", fmt.Sprint("item", i))
		}
		w.waitForGrantChanges()
	}
}

func (w *lifecycleWorld) parseRanges(ranges string) []staticrange.Item {
	w.t.Helper()
	items, err := staticrange.ParseFlag(ranges)
	w.must(err)
	return items
}

// applyRangesAsGrants applies a NetworkGrant for each item of a value of --static-ranges, and waits until all zones have them.
func (w *lifecycleWorld) applyRangesAsGrants(ranges string) {
	w.t.Helper()
	for i, item := range w.parseRanges(ranges) {
		w.applyGrantSpec(fmt.Sprint("item", i), item.Spec(v1alpha1.NetworkReference{Name: item.Network}))
	}
	w.waitForGrantChanges()
}

func (w *lifecycleWorld) applyGrantSpec(name string, spec v1alpha1.NetworkGrantSpec) {
	w.t.Helper()
	text, err := json.Marshal(spec)
	w.must(err)
	w.apply(fmt.Sprintf("apiVersion: %s\nkind: NetworkGrant\nmetadata: {name: %s}\nspec: %s", apiVersions[v1alpha1.NetworkGrantKind], name, text))
}

// startGrantWitnesses starts a VM on each node, on a network of their own, for waitForGrantChanges.
func (w *lifecycleWorld) startGrantWitnesses() {
	w.t.Helper()
	own := *w.world
	own.lan = w.putFurtherNAD("witness", "lan", map[string]any{"name": "witness"})
	for node := range w.Lab.Nodes {
		w.grantWitnesses = append(w.grantWitnesses, own.startImported(own.importedMachine("witness", fmt.Sprint("vm", node)), node))
	}
}

// waitForGrantChanges waits until each zone has read all changes of grants. A controller reads them in their order, so
// it adds a range to the witnesses' grant, and waits until their entries have it.
func (w *lifecycleWorld) waitForGrantChanges() {
	w.t.Helper()
	next := v1alpha1.AddressRange{Addresses: fmt.Sprint("10.1.192.", 90+2*len(w.witnessRanges)), Subnet: "10.1.192.0/24"}
	w.witnessRanges = append(w.witnessRanges, next)
	w.applyGrantSpec("witness", v1alpha1.NetworkGrantSpec{
		Network:    v1alpha1.NetworkReference{Name: "witness"},
		Namespaces: []string{"witness"},
		Ranges:     w.witnessRanges,
		Adoption:   &v1alpha1.Adoption{Enabled: true},
	})
	for _, v := range w.grantWitnesses {
		v.waitForOfferedRanges(len(w.witnessRanges))
	}
}
