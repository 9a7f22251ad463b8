// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestDeniedAddressIsGuarded checks that a guest whose leased address belongs to another port is guarded like an open
// port. Port security can't hold it to an address.
func TestDeniedAddressIsGuarded(t *testing.T) {
	startBench(t, func(b *bench) {
		guarded := func() (found bool) {
			synctest.Wait()
			b.db.do(func() {
				for _, g := range b.db.rows.PortGroups {
					found = found || g.ExternalIDs["k8s.ovn.org/name"] == "openPorts" && g.Ports.Has(port1)
				}
			})
			return found
		}
		b.m.set(t, fixture.VM("p1", mac1, "192.0.2.2/24", podnet.StateBound))
		b.wantProblem("two have the address", ReasonAddressInUse)
		if !guarded() {
			t.Error("the port without an address is not guarded")
		}
		b.m.set(t, fixture.VM("p1", mac1, "192.0.2.3/24", podnet.StateBound))
		if guarded() {
			t.Error("the port is guarded with an address of its own")
		}
	}, fixture.NAD, fixture.VM("p2", mac2, "192.0.2.2/24", podnet.StateBound))
}

// TestKeptPortIsGuarded checks the guards of a port that stays as it is because its annotation, entry or NAD can't be
// read. An open port must stay guarded, and the address of any other port must stay closed to open ports.
func TestKeptPortIsGuarded(t *testing.T) {
	second := strings.NewReplacer("name: net", "name: second", "ns/net", "ns/second").Replace(fixture.NAD)
	onSecond := func(pod string) string { return strings.ReplaceAll(pod, "ns/net", "ns/second") }
	const port = "ns.second_ns_p1"
	for name, unknown := range map[string]func(b *bench){
		"annotation": func(b *bench) { b.m.annotate("ns", "p1", podnet.Annotation, "{") },
		"entry":      func(b *bench) { b.m.annotate("ns", "p1", podnet.Annotation, `{"ns/second":{}}`) },
		"NAD":        func(b *bench) { b.m.remove(object.KindNAD, "ns/second") },
	} {
		t.Run(name, func(t *testing.T) {
			for state, want := range map[string]string{podnet.StateOpen: "", podnet.StateBound: "192.0.2.2"} {
				startBench(t, func(b *bench) {
					unknown(b)
					check := func(when string) {
						t.Helper()
						synctest.Wait()
						b.db.do(func() {
							if !slices.ContainsFunc(b.db.rows.Ports, func(p nbdb.Port) bool { return p.Name == port }) {
								t.Errorf("%s: %s: no port", state, when)
							}
							open, taken := false, false
							for _, g := range b.db.rows.PortGroups {
								open = open || g.Ports.Has(port)
							}
							for _, a := range b.db.rows.AddressSets {
								taken = taken || a.Addresses.Has(want)
							}
							if open != (want == "") || taken != (want != "") {
								t.Errorf("%s: %s: guarded: %v, its address: %v", state, when, open, taken)
							}
						})
					}
					check("without")
					before := b.db.transactions
					b.stop()
					b.start()
					check("after a restart")
					if b.db.transactions != before {
						t.Errorf("%s: a restart has changed something", state)
					}
				}, fixture.NAD, second, onSecond(fixture.VM("p1", mac1, "192.0.2.2/24", state)))
			}
		})
	}
}
