//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

const nodeTestRanges = "--static-ranges=[{network: lan, range: 10.1.192.10-10.1.192.19, subnet: 10.1.192.0/24, gateway: 10.1.192.1, namespaces: [default]}]"

// TestNodeAddresses has workloads on the first node ask for the addresses of both nodes, while an outside host pings the
// second. The nodes have plain OVN, so only their daemons know these addresses.
func TestNodeAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--no-ping"}}, ControllerArgs: []string{nodeTestRanges}})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.must(w.PutNetwork(w.lan))
	held := "node " + w.Lab.Nodes[1].Name + " has it"
	inRange, inPool, elsewhere := w.hostPrefix(10), w.hostPrefix(150), w.hostPrefix(50)
	// With the userspace datapath, the kernel would also answer ARP on the uplink, with that device's MAC address.
	w.runOnNode(1, "ip", "link", "set", "phys0", "arp", "off")

	// The node gets its addresses while a pod has the last of them.
	early := w.podWithStaticAddresses("default", "early", 0, inRange.Addr().String(), "")
	earlyAdd := w.prepareAdd(early, w.lan)
	mac, _ := resultAddresses(t, w.callCNI(0, earlyAdd))
	for _, p := range []netip.Prefix{elsewhere, inPool, inRange} {
		w.runOnNode(1, "ip", "addr", "add", p.String(), "dev", "br-ex")
	}
	w.waitForProblem("pod.default.early", podevent.AddressInUse, held)
	w.waitForPortAddresses("default.lan_default_early", mac.String())
	w.waitForReport(0, w.traceArgs(early, 0), "FAILED", held)
	w.waitForReachable(elsewhere.Addr().String())
	pings := w.startSmallPings(physicalNetwork, elsewhere.Addr())

	for i, node := range w.Lab.Nodes {
		pod := w.podSelecting(fmt.Sprint("mac", i), fmt.Sprintf(`"mac":%q`, w.macOnNode(i, "br-ex")))
		w.assertCallFails(0, w.prepareAdd(pod, w.lan), types.ErrInvalidNetworkConfig, podevent.MACAddressInUse, "node "+node.Name+" has it")
		w.waitForReport(0, w.traceArgs(pod, 0), "FAILED", "node "+node.Name+" has it")
	}
	both := w.podSelecting("both", fmt.Sprintf(`"mac":%q`, w.macOnNode(1, "br-ex")))
	requestStaticAddresses(both.Annotations, []string{"10.1.192.11"}, nil)
	for _, pod := range []*corev1.Pod{
		both,
		w.podWithStaticAddresses("default", "static", 0, inRange.Addr().String(), ""),
		w.podWithStaticAddresses("default", "virtual", 0, "", inRange.Addr().String()),
	} {
		w.assertCallFails(0, w.prepareAdd(pod, w.lan), types.ErrInvalidNetworkConfig, held)
	}
	leasing := w.podSelecting("leasing", fmt.Sprintf(`"ips":[%q]`, inPool))
	w.assertCallFails(0, w.prepareAdd(leasing, w.lan), types.ErrInternal, held)

	w.testLeaseOfNodeAddress()

	v := w.newVM("chooser", 0)
	stop := w.startStaticAddress(w.startGuest(v), elsewhere)
	defer stop()
	w.waitForProblem("pod.default."+v.pod.Name, podevent.AddressRefused, held)

	if lost := w.waitForPingReplies("to the node", pings, 40); lost > 0 {
		t.Errorf("the node has lost %d pings", lost)
	}
	for _, p := range []netip.Prefix{elsewhere, inPool, inRange} {
		w.waitForReachable(p.Addr().String())
		neighbor, err := w.Lab.InPhys(t.Context(), "ip", "neigh", "show", p.Addr().String()).Output()
		w.must(err)
		if !strings.Contains(string(neighbor), w.macOnNode(1, "br-ex")) {
			t.Errorf("the outside host has the neighbor %q, which is not the node", neighbor)
		}
	}
}

// testLeaseOfNodeAddress gives the second node the address that a pod has leased. The pod and its successor must get another.
func (w *world) testLeaseOfNodeAddress() {
	pod, netns := w.newPod("displaced", 0)
	_, taken := resultAddresses(w.t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))
	w.runOnNode(1, "ip", "addr", "add", taken.String(), "dev", "br-ex")
	w.waitForPodEvent(pod, podevent.AddressInUse, taken.Addr().String())
	w.waitForReachable(w.waitForAddressOtherThan(pod, taken.Addr()).Addr().String())
	w.callCNI(0, w.Attach("DEL", pod, w.lan, netns))
	w.must(w.Delete("pod", pod.Namespace, pod.Name))

	successor := w.Pod(pod.Namespace, pod.Name, 0, "uid-successor")
	w.must(w.PutPod(successor))
	_, addr := resultAddresses(w.t, w.callCNI(0, w.Attach("ADD", successor, w.lan, w.addNetns("successor"))))
	if addr == taken {
		w.t.Fatalf("the successor has the node's address %s", taken)
	}
	w.waitForReachable(addr.Addr().String())
}

// TestNodeSubnetOnOtherVLAN has a VLAN that reuses the subnet which the node has without a tag.
func TestNodeSubnetOnOtherVLAN(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{VLAN: 100}, ControllerArgs: []string{nodeTestRanges}})
	untagged, tagged := w.hostPrefix(10), w.hostPrefix(11)
	w.callCNI(0, w.prepareAdd(w.podWithStaticAddresses("default", "rival", 0, tagged.Addr().String(), ""), w.lan))
	w.runOnNode(0, "ip", "addr", "add", untagged.String(), "dev", "br-ex")
	// The node's other address is on a Linux bridge, whose uplink is a tagged port of Open vSwitch.
	w.vsctl(0, "add-port", "br-ex", "storage", "tag=100", "--", "set", "Interface", "storage", "type=internal")
	w.runOnNode(0, "ip", "link", "add", "br-storage", "type", "bridge")
	w.runOnNode(0, "ip", "link", "set", "storage", "master", "br-storage")
	w.runOnNode(0, "ip", "addr", "add", tagged.String(), "dev", "br-storage")
	w.waitForProblem("pod.default.rival", podevent.AddressInUse, "node "+w.Lab.Nodes[0].Name+" has it")

	w.assertAddGives(0, w.prepareAdd(w.podWithStaticAddresses("default", "honest", 0, untagged.Addr().String(), ""), w.lan), untagged)
	w.waitForReachable(untagged.Addr().String())
}
