// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"syscall"
	"testing"
	"time"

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
