// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// newWorldWithoutGateway returns two nodes whose leases name no router. grant has fields of a static range.
func newWorldWithoutGateway(t *testing.T, grant string) *world {
	return newWorld(t, site.Options{
		Lab:            lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-option=option:router"}},
		ControllerArgs: []string{"--static-ranges", "[{network: lan, namespaces: [default], " + grant + "}]"},
	})
}

// TestCutOffMasterYieldsWithoutGateway has a pair with leases and a shared adopted address on a network without a gateway. The
// master's node loses its uplink, but still reaches the API.
func TestCutOffMasterYieldsWithoutGateway(t *testing.T) {
	t.Parallel()
	w := newWorldWithoutGateway(t, "range: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, adopt: true, addressesPerNIC: 2")
	start := func(name string, node int) *importedVM {
		v := w.startImported(w.importedMachine("default", name), node)
		w.must(v.guest.Start(t.Context()))
		w.waitForGuestOnline(v.guest)
		return v
	}
	master, backup := start("master", 0), start("backup", 1)
	shared := w.hostPrefix(30)
	master.useAddress(shared)
	w.waitForPing(physicalNetwork, shared.Addr().String())

	w.setUplink("down")
	backup.useAddress(shared)
	w.waitForPodEvent(master.pod, podevent.AddressNotAdopted, "another VM has taken it back")
	w.waitForPing(physicalNetwork, shared.Addr().String())
}

func TestCutOffBackupTakesNoStationWithoutGateway(t *testing.T) {
	t.Parallel()
	w := newWorldWithoutGateway(t, "stations: 8")
	backup := worldNode{w, 0}.startStationHost("backup", stationMAC(1))
	master := worldNode{w, 1}.startStationHost("master", stationMAC(1))
	shared := master.takeFirst()

	w.setUplink("down")
	backup.take()
	w.waitForPodEvent(backup.pod, podevent.StationRejected, "the node may be cut off")
	w.waitForReachable(shared[0].Addr().String())
	w.assertNoEvent(master.pod, podevent.StationRemoved)

	w.setUplink("up")
	w.timeFailover("the uplink has returned, and the holder gives up", shared, master.giveUp)
}
