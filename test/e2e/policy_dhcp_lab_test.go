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

	"github.com/mdlayher/packet"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// denyAllButMarkers allows only the broadcasts by which sendAndCollect knows that all frames have had their chance.
const denyAllButMarkers = `{podSelector: {}, policyTypes: [Ingress, Egress],
  ingress: [{ports: [{protocol: UDP, port: 9}]}], egress: [{ports: [{protocol: UDP, port: 9}]}]}`

// TestQuarantinePassesOnlyDHCP has a pod and a guest that are denied everything send and receive text on the ports of DHCP.
func TestQuarantinePassesOnlyDHCP(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: routerAdvertisementArgs}})
	w.setIPAM(podnet.IPAM{IPv6: podnet.IPv6Auto})
	w.apply(policyYAML("deny", denyAllButMarkers))
	router := netip.MustParsePrefix("2001:db8:1::1/64")
	pod := w.startDualPod("web", 0, "lan")
	guest := w.startDualGuest("vm1", 0)
	w.changePhysAddr("add", router)
	w.waitForGuestIPv6(guest, 1)
	w.waitForPodIPv6(pod, router.Masked().String())
	w.nbctl("--wait=hv", "sync")

	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	outside.mac = outside.conn.LocalAddr().(*packet.Addr).HardwareAddr
	distant, distant6 := netip.MustParseAddr("198.51.100.7"), netip.MustParseAddr("2001:db8:99::7")
	at := netip.AddrPortFrom
	ofGuest := w.guestAddrs6(guest)
	for _, workload := range []struct {
		station       *station
		global, local netip.Addr
	}{
		{pod.station, pod.addrIn(router.Masked().String()).Addr(), podnet.LinkLocal(pod.mac)},
		{w.openStation(guest.Netns, "eth0", guest.vm.mac, guest.vm.addr.Addr()), ofGuest[0].Addr(), ofGuest[1].Addr()},
	} {
		inside, global, local := workload.station, workload.global, workload.local
		for i, c := range []struct {
			name     string
			from, to *station
			src, dst netip.AddrPort
			arrives  bool
		}{
			{"to the server", inside, outside, at(inside.addr, 68), at(outside.addr, 67), true},
			{"to all servers", inside, outside, at(inside.addr, 68), at(broadcastIPv4, 67), true},
			{"to a distant host", inside, outside, at(inside.addr, 68), at(distant, 67), false},
			{"to a neighbor", inside, outside, at(inside.addr, 68), at(w.Lab.Phys.Host(3), 67), false},
			{"from a distant server", outside, inside, at(distant, 67), at(inside.addr, 68), true},
			{"back to that host", inside, outside, at(inside.addr, 68), at(distant, 67), false},
			{"IPv6 to port 67", inside, outside, at(global, 68), at(distant6, 67), false},
			{"IPv6 to port 68", outside, inside, at(distant6, 67), at(global, 68), false},
			{"to all DHCPv6 servers", inside, outside, at(local, 546), at(netip.MustParseAddr("ff02::1:2"), 547), true},
			{"DHCPv6 reply", outside, inside, at(podnet.LinkLocal(outside.mac), 547), at(local, 546), true},
			{"to a distant port 547", inside, outside, at(global, 546), at(distant6, 547), false},
			{"from a distant port 547", outside, inside, at(distant6, 547), at(global, 546), false},
		} {
			// The node's filters pass a pod's DHCPv6 only with its own DUID, so each text begins with that, and the policy decides.
			ownDUID := slices.Concat([]byte{1, 0, 0, 0, 0, 1, 0, 10, 0, 3, 0, 1}, c.from.mac)
			frames := map[string][]byte{c.name: ether.UDPFrame(c.from.mac, c.to.mac, c.src, c.dst, fmt.Appendf(ownDUID, "%32s", c.name))}
			marker := udpFrame(broadcast, c.from.mac, c.from.addr, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("marker ", inside.addr, i))
			var awaited []string
			if c.arrives {
				awaited = []string{c.name}
			}
			got := w.sendAndCollect(c.from, frames, marker, map[string]*station{"receiver": c.to}, func(string, []byte) {}, awaited...)
			if arrives := len(got["receiver"]) > 0; arrives != c.arrives {
				t.Errorf("%s: %s: arrives = %v, want %v", inside.addr, c.name, arrives, c.arrives)
			}
		}
	}
	w.assertMatchesParsed()
}

// TestQuarantineRenewsByUnicast has the server behind a relay agent that stops, so that only unicasts reach it. Each kind of
// client must go on renewing under a policy that denies everything, and the pod must release its lease.
func TestQuarantineRenewsByUnicast(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	relay, err := w.Lab.StartRelay(t.Context())
	w.must(err)
	server, err := relay.StartDnsmasq(t.Context(), "--dhcp-option-force=58,5", "--dhcp-option-force=59,3600")
	w.must(err)
	w.apply(policyYAML("deny", denyAllButMarkers))
	awaitMore := func(kind string, addr netip.Prefix, do func()) {
		t.Helper()
		line := fmt.Sprintf("%s(eth0) %v ", kind, addr.Addr())
		before := strings.Count(server.Log(), line)
		do()
		w.eventually(func() string {
			if strings.Count(server.Log(), line) == before {
				return "the server has logged no further " + line
			}
			return ""
		})
	}
	v := w.newVM("vm1", 0)
	guest := w.startGuest(v)
	w.waitForDHCPEvent(guest, v.addr, "bound", 1)
	w.runIn(guest.Netns, "ip", "route", "add", "default", "via", w.Lab.Phys.Gateway.String())
	pod, netns := w.newPod("web", 0)
	_, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))
	_, err = w.Lab.Kill("phys/dhcrelay")
	w.must(err)

	awaitMore("DHCPACK", addr, func() {})
	awaitMore("DHCPRELEASE", addr, func() { w.callCNI(0, w.Attach("DEL", pod, w.lan, netns)) })
	w.must(w.StopNode(0, syscall.SIGTERM)) // Otherwise the node could renew in the guest's place.
	awaitMore("DHCPACK", v.addr, func() { w.must(guest.Renew()) })
}

// TestQuarantineFollowsFailover has a pod that is denied everything turn to the partner of a server that has failed. No entry
// names the partner before the pod has rebound, and afterwards the pod must be able to release its lease there.
func TestQuarantineFollowsFailover(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerKea, Relayed: true})
	w.scope = lab.Scope{LeaseTime: time.Hour, T1: 5 * time.Second, T2: 10 * time.Second, Pools: w.splitPool(100)}
	w.startPair()
	w.apply(policyYAML("deny", denyAllButMarkers))
	pod, netns := w.newPod("web", 0)
	w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
	w.assertFollowsFailover(pod, func() { w.callCNI(0, w.Attach("DEL", pod, w.lan, netns)) })
}

// assertFollowsFailover stops the first server of a pair. An isolated pod must turn to the partner, which must get the RELEASE of del.
func (w *serviceWorld) assertFollowsFailover(pod *corev1.Pod, del func()) {
	w.t.Helper()
	w.waitForServerID(pod, "default/lan", w.service.Addr(0))
	w.must(w.service.Stop(0))
	w.must(w.service.AwaitTakeover(w.t.Context(), 1))
	w.waitForServerID(pod, "default/lan", w.service.Addr(1))
	w.eventually(func() string {
		servers := w.nbctl("--bare", "--columns=addresses", "find", "Address_Set", "external_ids:type=knownServers")
		if known := strings.Fields(servers); slices.Contains(known, w.service.Addr(0).String()) || !slices.Contains(known, w.service.Addr(1).String()) {
			return "the pod may send to " + servers
		}
		return ""
	})
	w.nbctl("--wait=hv", "sync")
	del()
	w.eventually(func() string {
		if !strings.Contains(w.service.Log(1), "DHCP4_RELEASE") {
			return "the partner has got no RELEASE"
		}
		return ""
	})
}
