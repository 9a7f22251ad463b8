// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withOpenRange returns the ranges of openRange, with further items.
func withOpenRange(items string) string {
	return strings.TrimSuffix(openRange(""), "]") + ", " + items + "]"
}

// startAdoptingAppliance is like startAdopter for a VM of the namespace ns that asks for all privileges.
func (b *bench) startAdoptingAppliance(n int) adopter {
	b.t.Helper()
	return b.startAdopter("ns", n, `"ipam_mode":"dhcp"`, asksForAll)
}

// TestRouterAdoptsItsAddress has a grant that doesn't name the subnet of the open range.
func TestRouterAdoptsItsAddress(t *testing.T) {
	withRanges(t, withOpenRange("{network: net, routedPrefixes: [0.0.0.0/0], subnet: 198.51.100.0/24, namespaces: [ns]}"), func(b *bench) {
		wantSources := func(when string, sources map[string]bool) {
			t.Helper()
			port := b.port(when, port1)
			for text, want := range sources {
				if got := podnet.PrefixesCover(allowedSources(port), netip.MustParsePrefix(text+"/32")); got != want {
					t.Errorf("%s: port security allows %s: %t, want %t; it is %q", when, text, got, want, port.PortSecurity)
				}
			}
		}
		router := b.startAdoptingAppliance(1)
		acls := b.routerACLs()
		router.adopt(10)
		router.wantAdopted(10)
		wantSources("after the adoption", map[string]bool{"192.0.2.10": true, "10.0.0.1": true, "192.0.2.11": false, "192.0.2.200": false})
		router.adopt(11, 10)
		wantSources("after a change of address", map[string]bool{"192.0.2.11": true, "10.0.0.1": true, "192.0.2.10": false})
		if got := b.routerACLs(); len(got) == 0 || !slices.Equal(got, acls) {
			t.Errorf("the ACLs are %q, and before the adoption they were %q", got, acls)
		}

		router.stop()
		b.startAdoptingAppliance(1).wantAdopted(11)
		b.wantAnswer("ns", "p1", "granted")
	}, fixture.NAD)
}

func TestStationsGetNoAdoptedAddress(t *testing.T) {
	withRanges(t, withOpenRange("{network: net, stations: 2, namespaces: [ns]}"), func(b *bench) {
		stopped := b.startAdopter("peer", 2)
		stopped.adopt(11)
		stopped.stop()
		hypervisor := b.startAdoptingAppliance(1)
		hypervisor.adopt(10)

		listStations(t, b.m, "p1", station(stationA, podnet.StateBound, 10), station(stationB, podnet.StateBound, 11))
		b.wantStations("with the addresses of its VM and of a stopped one", "p1", stationA+" 0.0.0.0", stationB+" 0.0.0.0")

		listStations(t, b.m, "p1", station(stationA, podnet.StateBound, 100), station(stationB, podnet.StateBound, 12))
		b.wantStations("with free addresses", "p1", stationA+" 192.0.2.100 0.0.0.0 192.0.2.10 192.0.2.12", stationB+" 192.0.2.12 0.0.0.0 192.0.2.10 192.0.2.100")
		other := b.startAdopter("ns", 3)
		other.claim(12)
		other.wantRejected("in use")
		if got := b.port("with stations", port1).Addresses; !slices.Contains(got, hypervisor.mac+" 192.0.2.10") {
			t.Errorf("the VM's port has the addresses %q", got)
		}
		b.wantRecords("10 ns/vm1", "11 peer/vm2 stopped")
	}, fixture.NAD)
}
