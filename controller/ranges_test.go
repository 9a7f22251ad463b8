// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// annotatedNetwork returns the ClusterUserDefinedNetwork of clusterNAD, with these static ranges.
func annotatedNetwork(ranges string) string {
	return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: %q}}", ranges)
}

func clusterNAD() string { return edited(fixture.NAD, `"net"`, `"cluster_udn_c"`) }

const (
	ourItem   = "- {range: 192.0.2.10-192.0.2.109, subnet: 192.0.2.0/24, namespaces: [ns], adopt: true, keepFor: 90d}\n"
	theirItem = "- {range: 192.0.2.200-192.0.2.209, subnet: 192.0.2.0/24, namespaces: [peer], adopt: true}\n"
)

// itemMistakes are replacements that make ourItem or theirItem invalid.
var itemMistakes = map[string][]string{
	"misspelled field": {"namespaces", "namespace"},
	"misspelled range": {"range", "rnage"},
	"wrong subnet":     {"192.0.2.0/24", "192.0.3.0/24"},
	"wrong range":      {"-192.0.2.", "-"},
	"missing bracket":  {"]", ""},
	"repeated field":   {"adopt: true", "adopt: true, adopt: true"},
}

func TestMistakeInAnotherItemHarmsNoVM(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	for name, mistake := range itemMistakes {
		t.Run(name, func(t *testing.T) {
			withRanges(t, "", func(b *bench) {
				vms := 3
				if name == "misspelled field" { // One case has a site's size.
					vms = 100
				}
				// entryPod makes the pod's number the second of its creation.
				start := func(n int) adopter { return b.startAdopter("ns", n, fmt.Sprintf(":%02dZ", n), ":00Z") }
				var running []adopter
				for n := range vms {
					running = append(running, start(n))
					running[n].adopt(10 + n)
				}
				b.change(annotatedNetwork(edited(theirItem, mistake...) + ourItem))
				b.stop()
				b.start()
				for n, g := range running {
					g.stop()
					start(n).wantAdopted(10 + n)
				}
				b.wantProblem("after the restarts", "ClusterUserDefinedNetwork c: InvalidGrant")
			}, clusterNAD(), annotatedNetwork(theirItem+ourItem))
		})
	}
}

func TestInvalidItemFreesNoAddress(t *testing.T) {
	for name, mistake := range itemMistakes {
		t.Run(name, func(t *testing.T) {
			withRanges(t, "", func(b *bench) {
				g := b.startAdopter("ns", 2)
				g.adopt(10)
				b.change(annotatedNetwork(edited(ourItem, mistake...)))
				g.wantAdopted(10)
				g.stop()
				b.stop()
				b.start()
				time.Sleep(40 * 24 * time.Hour) // longer than the default of keepFor
				b.change(entryPod("ns", 1, hasLease))
				b.wantProblem("with a lease of the address", "VM ns/vm2")
				b.change("- Pod ns/p1")
				g = b.startAdopter("ns", 2)
				b.wantProblem("after the VM's start", "corrects the ranges")
				b.change(annotatedNetwork(ourItem))
				g.wantAdopted(10)
			}, clusterNAD(), annotatedNetwork(ourItem))
		})
	}
}

func TestMistakeInSettingsIsNamed(t *testing.T) {
	for want, item := range map[string]string{
		`[1].subnet: invalid value "192.0.3.0/24"`:         "network: net, subnet: 192.0.3.0/24",
		`network "nett", which no NetworkAttachmentDefini`: "network: nett, subnet: 192.0.2.0/24",
	} {
		t.Run(item, func(t *testing.T) {
			ranges := "[{network: net, range: 192.0.2.10, subnet: 192.0.2.0/24, namespaces: [ns]}, {range: 192.0.2.11, namespaces: [peer], " + item + "}]"
			withRanges(t, ranges, func(b *bench) {
				b.wantAnswer("ns", "p1", "granted")
				b.wantAnswer("peer", "p2", want)
			}, fixture.NAD, entryPod("ns", 1, asksOwn), entryPod("peer", 2, edited(asksOwn, ".10", ".11")))
		})
	}
}
