// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// clusterMember is an imported guest with an address of its own, which shares further ones with its partner.
type clusterMember struct {
	*importedVM
	own    []netip.Prefix
	shared []netip.Prefix
	wire   *station
}

// bothFamilies returns the IPv4 and the IPv6 address of a host.
func (w *world) bothFamilies(host byte) []netip.Prefix {
	return []netip.Prefix{w.hostPrefix(host), netip.MustParsePrefix(fmt.Sprintf("2001:db8:1::%d/64", host))}
}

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

// take configures the shared addresses, and announces each only once.
func (m *clusterMember) take() {
	for _, addr := range m.shared {
		m.addQuietly(addr)
	}
	for _, addr := range m.shared {
		// Further padding keeps the node from taking the frame for one of its own.
		m.w.send(m.wire, broadcast, append(ether.AnnouncementFrame(m.mac, addr.Addr()), 0))
	}
}

func (m *clusterMember) giveUp() {
	for _, addr := range m.shared {
		m.removeAddress(addr)
	}
}

func (m *clusterMember) waitForBackup() { m.waitForAdopted(m.own...) }

func (m *clusterMember) waitForMaster() { m.waitForAdopted(slices.Concat(m.own, m.shared)...) }

// describeAfterFailure logs how far a failover has come, if the test has failed.
func (w *world) describeAfterFailure(members ...*clusterMember) {
	if !w.t.Failed() {
		return
	}
	neighbors, _ := w.Lab.InPhys(w.t.Context(), "ip", "-brief", "neighbor", "show", members[0].shared[0].Addr().String()).CombinedOutput()
	lines := []string{fmt.Sprintf("the physical network has the neighbor %q", strings.Fields(string(neighbors)))}
	for _, m := range members {
		e := m.entry()
		lines = append(lines, fmt.Sprintf("%s has %v, and claims %+v", m.mac, e.Adoption.Addrs(), e.Claims))
		if e.Adoption != nil {
			lines = append(lines, fmt.Sprintf("  rejected: %+v", e.Adoption.Rejected))
		}
		events := w.podEvents(m.pod)
		for _, event := range events[max(0, len(events)-4):] {
			lines = append(lines, "  "+event.Message)
		}
	}
	w.t.Log(strings.Join(lines, "\n"))
}

func TestAdoptedAddressFollowsFailover(t *testing.T) {
	testenv.Declare(t, testenv.Fabric)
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

// startKeepalived lets keepalived manage the shared addresses. The member with the higher priority preempts the other.
func (m *clusterMember) startKeepalived(priority int) *lab.Keepalived {
	k := m.w.Lab.Keepalived(m.guest.Netns)
	m.w.startKeepalived(k, strings.Join([]string{
		"vrrp_instance shared {", "version 3", "interface eth0", "virtual_router_id 51", fmt.Sprint("priority ", priority), "advert_int 1",
		"virtual_ipaddress {", m.shared[0].String(), "}", "virtual_ipaddress_excluded {", m.shared[1].String(), "}", "}", "",
	}, "\n"))
	return k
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
