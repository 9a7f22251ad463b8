// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// openLeases says for each kind of lease whether a guest keeps its address against another port while its own is open.
var openLeases = map[string]struct {
	renewal podnet.GuestRenewal
	keeps   bool
}{
	"never used":                  {podnet.GuestRenewal{}, false},
	"after a DISCOVER":            {podnet.GuestRenewal{Used: true}, true},
	"after a NAK":                 {podnet.GuestRenewal{Doubted: true, Surplus: 3600}, true},
	"after a RELEASE":             {podnet.GuestRenewal{Doubted: true, Released: true}, true},
	"refused, but in use":         {podnet.GuestRenewal{Used: true, Ending: "refusal"}, true},
	"after the guest has left it": {podnet.GuestRenewal{Used: true, Ending: "guest"}, false},
}

func (b *bench) hasAddress(pod, addr string) bool {
	synctest.Wait()
	has := func(element string) bool { return slices.Contains(strings.Fields(element), addr) }
	return slices.ContainsFunc(b.port("now", "ns.net_ns_"+pod).Addresses, has)
}

// TestOpenPortKeepsAddressInUse has an older pod wait for a guest's address, with either of them in another zone.
func TestOpenPortKeepsAddressInUse(t *testing.T) {
	const address = "192.0.2.1"
	for name, test := range openLeases {
		for _, remote := range []string{"", "guest", "rival"} {
			t.Run(name+"/remote="+remote, func(t *testing.T) {
				pods := map[string]string{
					"guest": created(2020, fixture.VM("guest", mac1, address+"/24", podnet.StateBound)),
					"rival": created(2010, fixture.Pod("rival", mac2, address+"/24")),
				}
				pods[remote] = edited(pods[remote], "nodeName: n1", "nodeName: n2")
				startBesideGuest(t, pods["guest"], func(b *bench) {
					synctest.Wait()
					if remote == "rival" { // Its own controller has rejected it.
						pods["rival"] = edited(pods["rival"], `"ipam_mode"`, `"port_record":{"plugin":"ovn-k8s-cni-overlay","zone":"z2","network":"net","pod_uid":"uid-rival"},"ipam_mode"`)
					}
					b.change(pods["rival"])
					editEntryOf(t, b.m, "guest", func(e *podnet.Entry) { e.DHCP.State, e.DHCP.Renewal = podnet.StateOpen, test.renewal })
					for _, when := range []string{"at once", "after a restart"} {
						if remote != "guest" && b.hasAddress("guest", address) != test.keeps || remote != "rival" && b.hasAddress("rival", address) == test.keeps {
							t.Errorf("%s: the guest should keep its address: %t\n%s", when, test.keeps, b.db.String())
						}
						b.stop()
						b.start()
					}
				})
			})
		}
	}
}

func TestOpenStationKeepsAddressInUse(t *testing.T) {
	for name, test := range openLeases {
		t.Run(name, func(t *testing.T) {
			withRanges(t, stationGrants, func(b *bench) {
				listStations(b.t, b.m, "p1", station(stationA, podnet.StateBound, 50))
				b.change(entryPod("ns", 2, `"ip_addresses":["192.0.2.50/24"]`))
				open := station(stationA, podnet.StateOpen, 50)
				open.Renewal = test.renewal
				listStations(b.t, b.m, "p1", open)
				if b.hasAddress("p2", "192.0.2.50") == test.keeps {
					b.t.Errorf("the station should keep its address: %t", test.keeps)
				}
			}, fixture.NAD, hypervisorPod(1))
		})
	}
}

// TestMigrationCopiesStandingOfLease changes nothing but what protects the address, which a target needs once the source has ended.
func TestMigrationCopiesStandingOfLease(t *testing.T) {
	migrate(t, []string{""}, func(v *moving) {
		target := v.launch(1, true)
		v.settle()
		want := podnet.GuestRenewal{Identity: "00", Surplus: 3600}
		v.editEntry("pod1", func(e *podnet.Entry) { e.DHCP.Renewal = want })
		e, _, err := podnet.EntryIn(v.m.Pod("ns", target).Annotations[podnet.Annotation], "ns/net")
		if err != nil || e.DHCP.Renewal != want {
			v.t.Errorf("the target has %+v, want %+v: %v", e.DHCP.Renewal, want, err)
		}
	})
}
