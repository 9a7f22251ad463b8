//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/netip"
	"os"
	"regexp"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestRoutedRacks has one network whose nodes are in different subnets, with the scope of docs/guides/routed-racks.md.
func TestRoutedRacks(t *testing.T) {
	t.Parallel()
	const routes = "--dhcp-option=option:classless-static-route,0.0.0.0/0,10.1.192.1,10.1.0.0/16,10.1.192.1"
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{routes}}})
	subnets := []netip.Prefix{w.Lab.Phys.Subnet, w.moveToSecondRack(1)}
	attach := func(name string, node int) (netns, address string) {
		call := w.prepareAdd(w.podWithStaticAddresses("default", name, node, "", ""), w.lan)
		_, addr := resultAddresses(t, w.callCNI(node, call))
		if addr.Masked() != subnets[node] {
			t.Fatalf("pod %s has %s in the rack with %s", name, addr, subnets[node])
		}
		w.waitForReachable(addr.Addr().String())
		return call.ContainerID, addr.Addr().String()
	}
	v := w.newVM("db", 0)
	g := w.bootGuestOnline(v)
	w.waitForVerdict(status.Reachable, v.pod.Name)
	target := v.machine.Target("node1", "node2")
	w.must(w.PutPod(target))
	migration := w.Attach("ADD", target, w.lan, w.addNetns("target"))
	w.assertCallFails(1, migration, types.ErrTryAgainLater, finding.OtherSubnet.Text)

	_, server := attach("server", 0)
	client, _ := attach("client", 1)
	stranger, _ := attach("stranger", 1)
	w.assertCallFails(1, migration, types.ErrTryAgainLater, "cause: "+finding.OtherSubnet.Text)
	w.waitForGuestReachable(g, v.addr)
	w.waitForPing(stranger, server)
	w.apply(policyYAML("clients", "{podSelector: {matchLabels: {app: server}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: client}}}]}]}"))
	w.waitForLostPings(stranger, server)
	w.waitForPing(client, server)
	w.waitForVerdict(status.Reachable, "server", "client")
	w.waitForStatusWith("client", "10.1.2.", "bound")
	w.waitForReport(1, w.traceArgsOn(1, "client", 0), "all in order")
	args := []string{"trace", "network", "lan", w.sourceFlag, "--controller-socket", w.ControllerSocket(0), "--node-socket", w.CNISocket(0) + "," + w.CNISocket(1)}
	w.waitForReport(0, args, "unless each rack has its own routed subnet")
}

// moveToSecondRack plugs a node into another router, which is also its DHCP server, and returns the subnet there.
func (w *world) moveToSecondRack(node int) netip.Prefix {
	w.t.Helper()
	const rack = "rack2"
	path, err := w.Lab.AddNetns(rack)
	w.must(err)
	port := w.Lab.Nodes[node].Ports()[0]
	w.must(runCommand(w.Lab.InPhys(w.t.Context(), "sh", "-ec", `
		ip link set "$1" netns "$2"
		ip link add spine up type veth peer name spine netns "$2"
		ip address add 10.1.0.1/30 dev spine
		ip route add 10.1.2.0/24 via 10.1.0.2
		echo 1 >/proc/sys/net/ipv4/ip_forward`, "sh", port, path)))
	w.runIn(rack, "sh", "-ec", `
		ip link set spine up
		ip link set "$1" up
		ip address add 10.1.0.2/30 dev spine
		ip address add 10.1.2.1/24 dev "$1"
		ip route add default via 10.1.0.1
		echo 1 >/proc/sys/net/ipv4/ip_forward`, "sh", port)
	page, err := os.ReadFile("../../docs/guides/routed-racks.md")
	w.must(err)
	var scope []string
	for _, line := range regexp.MustCompile(`dhcp-(range|option)=.*`).FindAllString(string(page), -1) {
		scope = append(scope, "--"+line)
	}
	_, err = w.Lab.StartDnsmasqIn(w.t.Context(), rack, port, scope...)
	w.must(err)
	return netip.MustParsePrefix("10.1.2.0/24")
}
