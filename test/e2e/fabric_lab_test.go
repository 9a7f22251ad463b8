// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestFabric has leaves that answer for hosts that are gone, and leaves that swallow the probes for hosts that are not.
func TestFabric(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	kinds := []lab.Fabric{lab.FabricSwallowing}
	if testenv.AllCases(t) {
		kinds = append(kinds, lab.FabricAnswering)
	}
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			o := failoverOptions(2)
			o.Lab.Fabric = kind
			w := newWorld(t, o)
			w.enableIPv6(nil)
			w.runSubtest("replaced pod", testPodReplacedOnOtherLeaf)
			w.runSubtest("address of a host", testAddressOfHostBehindLeaf)
			w.runSubtest("MAC address of the gateway", testMACOfGatewayBehindLeaf)
			w.runSubtest("failover", testFailoverBetweenLeaves)
		})
	}
}

func testPodReplacedOnOtherLeaf(w *world) {
	for node, name := range []string{"db", "next-db"} {
		call := w.prepareAdd(w.podWithStaticAddresses("default", name, node, "10.1.192.20 2001:db8:1::20", ""), w.lan)
		w.callCNI(node, call)
		w.waitForReachable("10.1.192.20")
		w.waitForReachable("2001:db8:1::20")
		call.Command = "DEL"
		w.callCNI(node, call)
		w.must(w.Delete("pod", "default", name))
	}
}

func testAddressOfHostBehindLeaf(w *world) {
	const mac = "02:70:00:00:00:01"
	printer := w.addSiteHost("printer", mac, w.hostPrefix(21))
	w.waitForPing(printer, w.Lab.Phys.Gateway.String())
	pod := w.podWithStaticAddresses("default", "like-printer", 0, "10.1.192.21", "")
	w.assertCallFails(0, w.prepareAdd(pod, w.lan), types.ErrTryAgainLater, "is in use", mac)
}

func testMACOfGatewayBehindLeaf(w *world) {
	gateway := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, netip.Addr{}).conn.LocalAddr()
	pod := w.Pod("default", "like-gateway", 0, "uid-like-gateway")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name":"lan","mac":%q}]`, gateway)}
	w.assertCallFails(0, w.prepareAdd(pod, w.lan), types.ErrInvalidNetworkConfig, "already in use", "gateway")
}

func testFailoverBetweenLeaves(w *world) {
	shared := w.bothFamilies(30)
	master := worldNode{w, 0}.startClusterMember("default", w.bothFamilies(31), shared)
	backup := worldNode{w, 1}.startClusterMember("default", w.bothFamilies(32), shared)
	defer w.describeAfterFailure(master, backup)
	w.timeFailover("there is no holder", shared, master.take)
	backup.take()
	for _, addr := range shared {
		w.waitForPodEvent(backup.pod, podevent.AddressNotAdopted, fmt.Sprintf("%s, so only audit mode lets its traffic from that address pass: the host with MAC address %s has it", addr.Addr(), master.mac))
	}
	master.waitForMaster()
	w.timeFailover("the holder hangs", shared, func() { w.hangGuest(master.vm) })
	backup.waitForMaster()
}

// TestLeaseThatLeafRemembers leases the addresses of two hosts to VMs. The leaf answers for both hosts, but one is gone.
func TestLeaseThatLeafRemembers(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const liveMAC = "02:70:00:00:00:01"
	w := newWorld(t, site.Options{Lab: lab.Options{Fabric: lab.FabricAnswering}})
	w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
	neighbor := w.startCachingHost()
	neighbor.ignoreOrdinaryARP()
	taken, free := w.hostPrefix(120), w.hostPrefix(121)
	live := w.addSiteHost("live", liveMAC, taken)
	gone := w.addSiteHost("gone", "02:70:00:00:00:02", free)
	w.waitForPing(live, w.hostPrefix(5).Addr().String())
	w.waitForPing(gone, w.hostPrefix(5).Addr().String())
	w.runIn(gone, "ip", "address", "flush", "dev", "eth0")
	isCached := func(addr netip.Prefix, mac string) bool {
		return strings.Contains(w.runIn(neighbor.netns, "ip", "neighbor", "show", addr.Addr().String()), mac)
	}

	w.assertCallFails(0, w.prepareVMRequesting("rival", taken).call, types.ErrInternal, "is in use by the host with MAC address "+liveMAC)
	mac := w.addVMRequesting("successor", free)
	poll.Eventually(t, poll.True("the announcement of the free address", func() bool { return isCached(free, mac.String()) }))
	if !isCached(taken, liveMAC) {
		t.Errorf("the node has announced %s, which a live host has", taken)
	}
}

// prepareVMRequesting prepares the ADD of a VM that asks the DHCP server for an address.
func (w *world) prepareVMRequesting(name string, addr netip.Prefix) *vm {
	m := w.machineOnLAN(name)
	pod := m.Start(w.Lab.Nodes[0].Name)
	pod.Annotations[podnet.SelectionAnnotation] = strings.Replace(pod.Annotations[podnet.SelectionAnnotation], "{", "{"+ipsField(addr)+",", 1)
	w.must(w.PutPod(pod))
	return w.prepareSandbox(m, pod, 0)
}

// addVMRequesting adds such a VM with a silent guest, and returns its MAC address.
func (w *world) addVMRequesting(name string, addr netip.Prefix) net.HardwareAddr {
	v := w.prepareVMRequesting(name, addr)
	v.mac, v.addr = resultAddresses(w.t, w.callCNI(0, v.call))
	if v.addr != addr {
		w.t.Fatalf("VM %s has leased %s, want %s", name, v.addr, addr)
	}
	w.must(w.addGuest(v).LinkUp(w.t.Context()))
	return v.mac
}
