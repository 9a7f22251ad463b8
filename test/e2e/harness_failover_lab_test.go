// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// failoverOptions returns a site whose guests may adopt several addresses, and have stations.
func failoverOptions(nodes int) site.Options {
	grants := openRanges("addressesPerNIC: 8") + "\n- {network: lan, stations: 8, namespaces: [default, tenant]}"
	return site.Options{Lab: lab.Options{Nodes: nodes}, ControllerArgs: []string{"--static-ranges", grants}}
}

// runOnFailoverNodes runs a test for two guests on the same node, and then for two on different nodes. Each run has a
// number, from which it makes its names and addresses.
func runOnFailoverNodes(t *testing.T, test func(a, b worldNode, run byte)) {
	runCases(t, startFailoverNodes, failoverCases(test))
}

func startFailoverNodes(t *testing.T) (worldNode, worldNode) {
	w := newWorld(t, failoverOptions(2))
	w.enableIPv6(nil)
	w.keepOutsideNeighbors()
	return worldNode{w, 0}, worldNode{w, 1}
}

func failoverCases(test func(a, b worldNode, run byte)) map[string]func(a, b worldNode) {
	return map[string]func(a, b worldNode){
		"same node": func(a, _ worldNode) { test(a, a, 0) },
		"two nodes": func(a, b worldNode) { test(a, b, 1) },
	}
}

// keepOutsideNeighbors makes the physical network's host trust its neighbor cache for an hour, as routers do.
func (w *world) keepOutsideNeighbors() {
	w.t.Helper()
	for _, table := range []string{"arp_cache", "ndisc_cache"} {
		w.must(runCommand(w.Lab.InPhys(w.t.Context(), "ip", "ntable", "change", "name", table, "dev", w.Lab.Phys.Bridge,
			"base_reachable", "3600000", "delay_probe", "3600000")))
	}
}

// timeFailover calls begin, waits until the addresses answer the physical network, and logs how long that took. The previous
// holder must be unable to answer once begin has returned.
func (w *world) timeFailover(what string, addrs []netip.Prefix, begin func()) {
	w.t.Helper()
	begin()
	began := time.Now()
	for _, addr := range addrs {
		poll.Eventually(w.t, func() error {
			if _, err := w.runPing(physicalNetwork, "-w5", []string{"-i0.05", addr.Addr().String()}); err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			return nil
		})
	}
	w.t.Logf("failover of %d addresses, %s: %v", len(addrs), what, time.Since(began).Round(time.Millisecond))
}

// hangGuest makes a guest neither send nor receive, while its link stays up.
func (w *world) hangGuest(v *vm) (resume func()) {
	w.t.Helper()
	links := kubevirt.LinksOf(v.call.IfName)
	w.runIn(v.netns, "ip", "link", "set", links.Tap, "nomaster")
	return func() { w.runIn(v.netns, "ip", "link", "set", links.Tap, "master", links.Bridge) }
}

// loseZone cuts the only node of a zone off, and freezes its daemon and its controller.
func (w *world) loseZone() (restore func()) {
	w.t.Helper()
	w.must(w.SignalController(0, syscall.SIGSTOP))
	w.must(w.SignalNode(0, syscall.SIGSTOP))
	w.setUplink("down")
	return func() {
		w.setUplink("up")
		w.must(w.SignalNode(0, syscall.SIGCONT))
		w.must(w.SignalController(0, syscall.SIGCONT))
	}
}

// clusterMember is an imported guest with an address of its own, which shares further ones with its partner.
type clusterMember struct {
	*importedVM
	own    []netip.Prefix
	shared []netip.Prefix
	wire   *station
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

// startKeepalived lets keepalived manage the shared addresses. The member with the higher priority preempts the other.
func (m *clusterMember) startKeepalived(priority int) *lab.Keepalived {
	k := m.w.Lab.Keepalived(m.guest.Netns)
	m.w.startKeepalived(k, strings.Join([]string{
		"vrrp_instance shared {", "version 3", "interface eth0", "virtual_router_id 51", fmt.Sprint("priority ", priority), "advert_int 1",
		"virtual_ipaddress {", m.shared[0].String(), "}", "virtual_ipaddress_excluded {", m.shared[1].String(), "}", "}", "",
	}, "\n"))
	return k
}
