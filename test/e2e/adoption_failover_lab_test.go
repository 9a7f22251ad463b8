// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func (h worldNode) startClusterMember(namespace string, own, shared []netip.Prefix) *clusterMember {
	h.t.Helper()
	v := h.startImported(h.importedMachine(namespace, fmt.Sprint("member", own[0].Addr().As4()[3])), h.node)
	m := &clusterMember{importedVM: v, own: own, shared: shared, wire: h.openStation(v.guest.Netns, "eth0", v.mac, own[0].Addr())}
	for _, addr := range own {
		v.useAddress(addr)
		h.waitForPing(physicalNetwork, addr.Addr().String())
	}
	v.stopSending()
	return m
}

func TestAdoptedAddressFollowsFailover(t *testing.T) {
	testenv.Declare(t, testenv.Fabric, testenv.StartsFirst)
	cases := failoverCases(testAdoptedFailover)
	cases["given up at once"] = testNoAnnouncementForFormerHolder
	runCases(t, startFailoverNodes, cases)
}

func testAdoptedFailover(a, b worldNode, run byte) {
	host := 10 + 10*run
	shared := append(a.bothFamilies(host), a.hostPrefix(host+1), a.hostPrefix(host+2))
	master := a.startClusterMember("default", a.bothFamilies(host+3), shared)
	backup := b.startClusterMember("default", a.bothFamilies(host+4), shared)
	defer a.describeAfterFailure(master, backup)
	a.timeFailover("there is no holder", shared, master.take)
	failOver := func(what string, begin func()) {
		a.timeFailover(what, shared, begin)
		master, backup = backup, master
		master.waitForMaster()
		backup.waitForBackup()
	}
	for range 8 {
		master.giveUp()
		failOver("the holder has given them up", backup.take)
	}
	a.assertNoEvent(master.pod, podevent.AddressInUse)

	backup.take()
	backup.waitForNodeProblems(len(shared))
	master.waitForMaster()
	failOver("the holder gives them up late", master.giveUp)

	resume := a.hangGuest(master.vm)
	failOver("the holder hangs", backup.take)
	backup.giveUp()
	resume()

	master.stop()
	stranger := b.startClusterMember("tenant", a.bothFamilies(host+5), shared[:1])
	stranger.take()
	a.waitForPodEvent(stranger.pod, podevent.AddressNotAdopted, "is kept for the stopped VM")
	a.timeFailover("the holder is stopped", shared, backup.take)
	backup.useAddress(master.own[0])
	a.waitForPodEvent(backup.pod, podevent.AddressNotAdopted, master.own[0].Addr().String()+" is kept for the stopped VM")
	backup.stopSending()
	backup.waitForMaster()
	stranger.waitForBackup()
}

// TestKeepalivedWithAdoptedAddress has an imported pair in two zones, each of which fails in turn.
func TestKeepalivedWithAdoptedAddress(t *testing.T) {
	testenv.Declare(t, testenv.Fabric)
	t.Parallel()
	a, b := startTwoZonesWith(t, failoverOptions(1))
	a.enableIPv6(nil)
	b.lan = a.lan
	a.keepOutsideNeighbors()
	shared := a.bothFamilies(30)
	first := a.startClusterMember("default", a.bothFamilies(11), shared)
	second := b.startClusterMember("default", a.bothFamilies(12), shared)
	preferred := first.startKeepalived(150)
	a.timeFailover("there is no holder", shared, first.waitForMaster)
	other := second.startKeepalived(100)
	untilSecondHolds := func(want bool) func() {
		return func() {
			a.eventually(func() string {
				if got, err := other.Holds(t.Context(), shared[0].Addr()); err != nil || got != want {
					return fmt.Sprintf("the second guest has the address: %t, want %t (%v)", got, want, err)
				}
				return ""
			})
		}
	}

	// A backup that is cut off becomes a master too, while its node still reaches the API.
	b.setUplink("down")
	b.waitForPodEvent(second.pod, podevent.AddressNotAdopted, "the node may be cut off")
	first.waitForMaster()
	b.setUplink("up")
	untilSecondHolds(false)()

	restore := a.loseZone()
	a.timeFailover("the holder's zone is lost", shared, untilSecondHolds(true))
	second.waitForMaster()
	restore()
	a.timeFailover("the zone returns, and its guest preempts", shared, untilSecondHolds(false))
	second.waitForBackup()
	first.waitForMaster()

	a.must(preferred.Stop())
	a.timeFailover("the master resigns", shared, untilSecondHolds(true))
	first.waitForBackup()
	first.startKeepalived(150)
	a.timeFailover("the master preempts", shared, untilSecondHolds(false))
	first.waitForMaster()
}
