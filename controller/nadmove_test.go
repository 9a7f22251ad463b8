// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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
				b.wantProblem("after the edit", "ns/net: "+podevent.ConflictingNetworkConfig)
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
				b.wantProblem("after the edit", "NetworkAttachmentDefinition ns/other: "+podevent.ConflictingNetworkConfig)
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

func TestNADWithGrantsIsRejectedInAllZones(t *testing.T) {
	onVLAN := func(nad string) string { return edited(nad, `"topology"`, `"vlanID":77,"topology"`) }
	withGrants(t, "z1", func(b *grantBench) {
		b.change(entryPod("ns", 1, hasOwn))
		b.change(onVLAN(nadOn("net", "other")))
		b.stop()
		b.db.clear()
		b.zone = "z2"
		b.start()
		b.change(edited(entryPod("ns", 2, hasLease), "ns/net", "ns/other", "n1", "n2"))
		if got := b.port("in the other zone", "ns.other_ns_p2").Addresses; !slices.Equal(got, []string{mac2 + " 192.0.2.10"}) {
			t.Errorf("the other network's pod has the addresses %q", got)
		}
		b.change(edited(fixture.Pod("p3", "0a:00:00:00:00:03", ""), "n1", "n2"))
		if rows := b.db.String(); strings.Contains(rows, "ns.net_ns_p3") {
			t.Errorf("the other zone serves the NAD:\n%s", rows)
		}
	}, fixture.NAD, onVLAN(nadOn("other", "other")), networkGrant(1), zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"))
}
