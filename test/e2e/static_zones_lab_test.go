// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestStaticAcrossZones has pods and machines with static addresses and virtual IPs in two zones.
func TestStaticAcrossZones(t *testing.T) {
	testenv.Declare(t, testenv.Fabric)
	// A range that has the gateway's address, and doesn't name it as such.
	const careless = "\n- {network: careless, range: 10.1.192.1, subnet: 10.1.192.0/24, namespaces: [default]}"
	dualStackZones := func(t *testing.T) (worldNode, worldNode) {
		a, b := startTwoZonesWith(t, site.Options{Lab: lab.Options{DNSMasqArgs: routerAdvertisementArgs}, ControllerArgs: []string{"--static-ranges", lanRanges + careless}})
		a.lan = a.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6Auto}})
		b.lan = a.lan
		a.must(a.PutNetwork(a.lan))
		a.changePhysAddr("add", routerPrefix6)
		// This case compares the node before and after, so no other may have left work on it.
		t.Run("refusals", func(t *testing.T) { testStaticRejections(a.forSubtest(t)) })
		return a, b
	}
	runCases(t, dualStackZones, map[string]func(a, b worldNode){
		"pod":         testStaticAddressOfPod,
		"new sandbox": testStaticThenLeased,
		"machine":     testStaticAddressOfVM,
		"virtual IP":  testSharedAddress,
	})
}

func testStaticAddressOfPod(a, b worldNode) {
	pod := a.podWithStaticAddresses("default", "db", 0, "10.1.192.20 2001:db8:1::20", "")
	call := a.prepareAdd(pod, a.lan)
	result := a.callCNI(0, call)
	if len(result.IPs) != 2 {
		a.t.Fatalf("the ADD gives %v", result.IPs)
	}
	got := fmt.Sprint(&result.IPs[0].Address, result.IPs[0].Gateway, &result.IPs[1].Address, result.DNS.Nameservers)
	if want := "10.1.192.20/24 10.1.192.1 2001:db8:1::20/64 [10.1.192.1]"; got != want {
		a.t.Errorf("the ADD gives %s, want %s", got, want)
	}
	a.waitForReachable("10.1.192.20")
	a.waitForReachable("2001:db8:1::20")
	a.waitForReport(0, []string{"status", a.sourceFlag}, "10.1.192.20/24,2001:db8:1::20/64", " static ")
	b.assertCallFails(0, b.prepareAdd(b.podWithStaticAddresses("default", "second-db", 0, "10.1.192.20", ""), b.lan), types.ErrInvalidNetworkConfig, "10.1.192.20 is in use by pod default/db")

	// A new daemon doesn't take the address for a lease whose record is lost.
	a.must(a.StopNode(0, syscall.SIGKILL))
	a.must(a.StartNode(a.t.Context(), 0))
	a.waitForReport(0, a.traceArgs(pod, 0), "10.1.192.20/24 is static", "all in order")
	e, _ := a.entry(pod, "default/lan")
	a.assertNoDHCPv4From(e.MAC)

	// The address is free as soon as its pod has gone.
	call.Command = "DEL"
	a.callCNI(0, call)
	a.must(a.Delete("pod", "default", "db"))
	next := b.prepareAdd(b.podWithStaticAddresses("default", "next-db", 0, "10.1.192.20", ""), b.lan)
	b.must(b.callWithRetries(next))
	b.assertPing(next.ContainerID, a.Lab.Phys.Gateway.String())
}

// testStaticThenLeased gives a pod new sandboxes, whose DELs come late, after its annotation has changed.
func testStaticThenLeased(a, _ worldNode) {
	pod := a.podWithStaticAddresses("default", "changing", 0, "", "")
	_, leased := resultAddresses(a.t, a.callCNI(0, a.prepareAdd(pod, a.lan)))
	for i, static := range []string{`{"lan": "10.1.192.22"}`, ""} {
		a.must(a.ChangePod("default", pod.Name, func(p *corev1.Pod) { p.Annotations[selection.StaticAnnotation] = static }))
		a.waitForReport(0, a.traceArgs(pod, 0), "has changed since the pod started")
		call := a.Attach("ADD", pod, a.lan, a.addNetns(fmt.Sprint("changing-", i)))
		a.assertAddGives(0, call, []netip.Prefix{a.hostPrefix(22), leased}[i])
		a.assertPing(call.ContainerID, a.Lab.Phys.Gateway.String())
	}
}

func testStaticRejections(a worldNode) {
	a.changePhysAddr("add", a.hostPrefix(23))
	before := a.snapshot(0)
	pod := a.podWithStaticAddresses("default", "duplicate", 0, "10.1.192.23", "")
	a.assertCallFails(0, a.prepareAdd(pod, a.lan), types.ErrTryAgainLater, "static address 10.1.192.23 is in use on physical network")
	a.waitForReport(0, a.traceArgs(pod, 0), "choose another address")
	pod = a.podWithStaticAddresses("default", "outside", 0, "10.1.192.50", "")
	a.assertCallFails(0, a.prepareAdd(pod, a.lan), types.ErrInvalidNetworkConfig, "10.1.192.50 is outside the static ranges of namespace default: 10.1.192.10-10.1.192.49")
	a.waitForReport(0, a.traceArgs(pod, 0), "ask for a free address")
	careless := a.putFurtherNAD("default", "careless", map[string]any{"name": "careless"})
	pod = a.podWithStaticAddresses("default", "router", 0, "", "")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "careless", selection.VirtualAnnotation: `{"careless": "10.1.192.1"}`}
	a.assertCallFails(0, a.prepareAdd(pod, careless), types.ErrInvalidNetworkConfig, "virtual IP 10.1.192.1 is the address of the gateway")
	delete(before, "NB ports") // each network gets a localnet port
	a.waitForCleanup(0, before)
}

// testStaticAddressOfVM has OVN tell a guest its static address, which it keeps in a migration, like its virtual IP.
func testStaticAddressOfVM(a, b worldNode) {
	m := a.machineOnLAN("erp")
	m.Annotations = map[string]string{}
	requestStaticAddresses(m.Annotations, []string{"10.1.192.21"}, []string{"10.1.192.31"})
	source := a.launch(m, m.Start(a.name()))
	if got := source.nics["nic1"].addr; got != a.hostPrefix(21) {
		a.t.Fatalf("the ADD gives %s", got)
	}
	g := source.boot("nic1")
	a.runIn(g.Netns, "ip", "addr", "add", "10.1.192.31/32", "dev", "eth0")
	a.waitForReachable("10.1.192.31")
	m.Annotations = nil // that is for its next start
	there := source.handOver(g, "nic1", source.launchTarget(b))
	a.waitForReachable("10.1.192.21")
	a.waitForReachable("10.1.192.31")
	a.must(g.Renew())
	b.waitForDHCPEvent(g, a.hostPrefix(21), "renew", 1)
	if got := there.attachments()[0]; got.Expiry != "never" || len(got.Static) != 1 || len(got.VirtualIPs) != 1 || got.PortSecurity != "address" {
		a.t.Errorf("status after the migration: %+v", got)
	}
	a.assertNoDHCPv4From(g.MAC)
}

// testSharedAddress moves virtual IPs from a pod to a guest in another zone. A policy and a QoS that select them cover
// the addresses.
func testSharedAddress(a, b worldNode) {
	const v4, v6 = "10.1.192.30", "2001:db8:1::30"
	pod := a.podWithStaticAddresses("default", "primary", 0, "", v4+" "+v6)
	pod.Labels["group"] = "pair"
	call := a.prepareAdd(pod, a.lan)
	mac, _ := resultAddresses(a.t, a.callCNI(0, call))
	m := b.machineOnLAN("standby")
	m.Labels = map[string]string{"group": "pair"}
	m.Annotations = map[string]string{}
	requestStaticAddresses(m.Annotations, nil, []string{v4, v6})
	standby := b.launch(m, m.Start(b.name()))
	g := standby.boot("nic1")
	client := b.attachMember("default", "client", 0, map[string]string{"app": "client"})
	other := b.attachMember("default", "other", 0, nil)
	a.apply(policyYAML("from-pair", "{podSelector: {matchLabels: {app: client}}, ingress: [{from: [{podSelector: {matchLabels: {group: pair}}}]}]}"))
	a.applyQoS("group: pair", "{dscp: 46}")
	defer a.deleteObject("MultiNetworkPolicy", "default", "from-pair")
	defer a.deleteObject("NetworkQoS", "default", "q")

	take := func(h worldNode, netns, ifname string) {
		h.runIn(netns, "ip", "addr", "add", v4+"/32", "dev", ifname)
		h.runIn(netns, "ip", "addr", "add", v6+"/64", "dev", ifname, "nodad")
		if h.Lab.HasFabric() { // Its leaves answer for the previous holder until they hear of the new one.
			h.runIn(netns, "busybox", "arping", "-U", "-c2", "-I", ifname, "-s", v4, v4)
		}
		h.waitForPing(netns, "-I", v4, client.addr.String())
		h.waitForPing(netns, "-I", v6, routerPrefix6.Addr().String())
	}
	take(a, call.ContainerID, "net1")
	virtual := a.openStation(call.ContainerID, "net1", mac, netip.MustParseAddr(v4))
	stations := map[string]*station{"virtual": virtual, "client": client.station, "other": other.station}
	b.waitForTraffic("with the policy", stations, map[string]bool{"virtual>client udp/53": true, "other>client udp/53": false})
	b.eventually(func() string { return b.probeTOS(virtual, client.station, 46<<2) })

	a.runIn(call.ContainerID, "ip", "addr", "del", v4+"/32", "dev", "net1")
	a.runIn(call.ContainerID, "ip", "addr", "del", v6+"/64", "dev", "net1")
	take(b, g.Netns, "eth0")
	e, _ := b.entry(standby.pod, "default/lan")
	if own := strings.Join(podnet.Texts(e.Addrs), " "); e.Leased() != standby.nics["nic1"].addr || strings.Contains(own, v6+"/") {
		a.t.Errorf("the guest's own addresses have become %s", own)
	}
	b.assertNoEvent(standby.pod, watcher.ReasonClaimDropped)
}
