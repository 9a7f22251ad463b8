//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestTraceNetwork checks a network without a pod. The switch port of node2 lacks the VLAN, and the uplink of node3
// has too small an MTU.
func TestTraceNetwork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 3, VLAN: 310, DNSMasqArgs: []string{"--enable-ra", "--dhcp-range=fd00:310::,ra-only,64"}}})
	w.must(w.Lab.InPhys(t.Context(), "ip", "address", "add", "fd00:310::1/64", "dev", w.Lab.Phys.Bridge, "nodad").Run())
	w.waitForNetworkVerdicts("lan", "ok ok ok")

	physicalSwitch := "--db=unix:" + filepath.Join(w.Lab.Dir, "phys/db.sock")
	w.must(w.Lab.InPhys(t.Context(), "ovs-vsctl", physicalSwitch, "set", "Port", "node2", "trunks=99").Run())
	w.setUplinkMTU(2, "phys0", 1400)
	w.eventually(func() string {
		out, err := w.traceNetworkCommand("lan").CombinedOutput()
		for _, want := range []string{
			`node1 +ok +br-ex +10.1.192.1 +1500 +0`, `node2 +FAILED +br-ex +none \(!\) +1500`, `node3 +FAILED +br-ex +10.1.192.1 +1400 \(!\)`,
			"add VLAN 310 to the node's switch port", "because phys0 has MTU 1400", "failed on 2 of 3 nodes",
		} {
			if err == nil || !regexp.MustCompile(want).MatchString(unwrapped(string(out))) {
				return fmt.Sprintf("want an error and %q: %v:\n%s", want, err, out)
			}
		}
		return ""
	})
	example := manual.Output{Page: kubectlTour, Command: "kubectl ovn-dhcp trace network lan", Await: []string{"1 ok, 2 failed"}, Varies: []string{`0/\d+`}}
	manual.Shows(t, example, func() string {
		out, _ := w.traceNetworkCommand("lan").Output() // The check fails, as it should.
		return string(out)
	})
	w.setUplinkMTU(2, "phys0", 1500)

	leases, err := w.Lab.DHCP.Leases()
	w.must(err)
	if len(leases) > 0 {
		t.Errorf("the check has taken leases: %v", leases)
	}
	w.assertOneOfferForAllNodes()

	six := w.lanWith(map[string]any{"name": "six", "ipam": map[string]any{"type": "dhcp", "ipv4": "off", "ipv6": "slaac"}})
	six.Name = "six"
	w.must(w.PutNetwork(six))
	w.waitForNetworkVerdicts("six", "ok failed ok")

	// Without a DHCP server, the gateway shows which nodes have the VLAN. The row of the stopped daemon has the path
	// of its socket, and so comes first.
	w.must(w.Lab.DHCP.Stop())
	w.must(w.StopNode(2, syscall.SIGTERM))
	w.waitForNetworkVerdicts("lan", "failed warning failed", "--gateway", w.Lab.Phys.Gateway.String())
}

// assertOneOfferForAllNodes checks that the nodes have asked for one address, instead of each for its own.
func (w *world) assertOneOfferForAllNodes() {
	w.t.Helper()
	clients := map[string]map[string]bool{}
	for _, offer := range regexp.MustCompile(`DHCPOFFER\(br0\) (\S+) (\S+)`).FindAllStringSubmatch(w.Lab.DHCP.Log(), -1) {
		address, mac := offer[1], offer[2]
		if clients[address] == nil {
			clients[address] = map[string]bool{}
		}
		clients[address][mac] = true
		if len(clients[address]) == len(w.Lab.Nodes) {
			return
		}
	}
	w.t.Errorf("no address was offered to all nodes: %v", clients)
}
