// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestNADCarriesNoGrantToOtherNetwork(t *testing.T) {
	for name, start := range map[string]func(b *bench){
		"static address":  func(b *bench) { b.change(entryPod("ns", 1, asksOwn)) },
		"adopted address": func(b *bench) { b.startAdopter("ns", 1).adopt(10) },
		"privilege":       func(b *bench) { b.startAdoptingAppliance(1) },
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, withOpenRange("{network: net, stations: 2, namespaces: [ns]}"), func(b *bench) {
				start(b)
				b.change(nadOn("net", "other"))
				b.stop()
				b.db.clear()
				b.start()
				if on := b.port("after the edit", port1).Switch; on != podnet.SwitchName("net") {
					t.Errorf("the port is on %s", on)
				}
				b.wantProblem("after the edit", "ns/net: "+ReasonConflictingConfig)
				b.change("- Pod ns/p1")
				b.wantProblem("without the pod", "")
			}, fixture.NAD)
		})
	}
}

func TestMovingNADChangesNoNetwork(t *testing.T) {
	for name, before := range map[string][]string{
		"without pods":                    nil,
		"with the pods of a rejected NAD": {fixture.Pod("p1", mac1, ""), edited(nadOn("net", "other"), `"topology"`, `"mtu":1300,"topology"`)},
	} {
		t.Run(name, func(t *testing.T) {
			startBench(t, func(b *bench) {
				for _, change := range before {
					b.change(change)
				}
				b.change(edited(nadOn("other", "net"), `"topology"`, `"vlanID":77,"topology"`))
				b.wantProblem("after the edit", "NetworkAttachmentDefinition ns/other: "+ReasonConflictingConfig)
			}, fixture.NAD, nadOn("other", "other"), edited(fixture.Pod("p2", mac2, ""), "ns/net", "ns/other"))
		})
	}
}

func TestMovingPortTakesNothing(t *testing.T) {
	for name, older := range map[string]string{
		"IP address":  fixture.Pod("a", mac2, "192.0.2.1/24"),
		"MAC address": fixture.Pod("a", mac1, "192.0.2.2/24"),
	} {
		t.Run(name, func(t *testing.T) {
			startBench(t, func(b *bench) {
				b.change(nadOn("a", "net"))
				b.wantPort("after the other port's move", mac1+" 192.0.2.1", mac1+" 192.0.2.1")
			}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"), nadOn("a", "other"), edited(older, "ns/net", "ns/a"))
		})
	}
}
