// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// rangeForTwo adds ranges in which a NIC may have two addresses.
const rangeForTwo = `
- {network: lan, range: "2001:db8:1::50-2001:db8:1::5f", subnet: "2001:db8:1::/64", adopt: true, addressesPerNIC: 2, namespaces: [default]}
- {network: lan, range: 10.1.192.50-10.1.192.59, subnet: 10.1.192.0/24, gateway: 10.1.192.1, adopt: true, addressesPerNIC: 2, namespaces: [default]}`

// TestGuestsAdoptAddresses has guests with static addresses on a network that also has a DHCP server.
func TestGuestsAdoptAddresses(t *testing.T) {
	testenv.Declare(t, testenv.Fabric)
	nodes := func(t *testing.T) (worldNode, worldNode) {
		w := newWorld(t, site.Options{
			Lab:            lab.Options{Nodes: 2},
			ControllerArgs: []string{"--static-ranges", openRanges() + rangeForTwo},
		})
		w.enableIPv6(nil)
		return worldNode{w, 0}, worldNode{w, 1}
	}
	runCases(t, nodes, map[string]func(a, b worldNode){
		"first start":       testFirstAdoption,
		"live host":         testAddressOfLiveHost,
		"renumbering":       testRenumbering,
		"several addresses": testSeveralAdoptedAddresses,
		"like Windows":      testWindowsGuest,
		"early renumbering": testRenumberingBeforeAnswer,
		"quiet server":      testAddressesThatOnlyAnswer,
		"without ARP":       testAddressesThatOnlySend,
		"later grant":       testGrantForAddressInUse,
		"other network":     testNetworkWithoutAdoption,
	})
}

func testFirstAdoption(a, b worldNode) {
	m := a.importedMachine("default", "first")
	m.Labels = map[string]string{"app": "imported"}
	v := a.startImported(m, a.node)
	peer := b.attachMember("default", "peer", b.node, map[string]string{"app": "peer"})
	addr, addr6 := a.hostPrefix(10), netip.MustParsePrefix("2001:db8:1::10/64")
	v.useAddress(addr)
	v.useAddress(addr6)
	v.waitForAdopted(addr, addr6)
	a.waitForPodEvent(v.pod, podevent.AddressAdopted, addr.Addr().String())
	a.waitForGuestReachable(v.guest, addr)
	a.waitForPing(v.guest.Netns, "-I", addr6.Addr().String(), routerPrefix6.Addr().String())
	v.call.Command = "CHECK"
	_, err := a.CNI(a.t.Context(), a.node, v.call)
	a.must(err)

	own := a.openStation(v.guest.Netns, "eth0", v.mac, addr.Addr())
	forged := udpFrame(broadcast, v.mac, a.Lab.Phys.Host(11), broadcastIPv4, [2]uint16{9, 9}, "forged")
	marker := udpFrame(broadcast, v.mac, addr.Addr(), broadcastIPv4, [2]uint16{9, 9}, "marker")
	got := a.sendAndCollect(own, map[string][]byte{"forged": forged}, marker, map[string]*station{"peer": peer.station}, func(string, []byte) {})
	if len(got["peer"]) > 0 {
		a.t.Error("a datagram from another address passes the port")
	}

	a.applyQoS("app: imported", "{dscp: 46}")
	a.eventually(func() string { return a.probeTOS(own, peer.station, 46<<2) })
	a.apply(policyYAML("imported", "{podSelector: {matchLabels: {app: peer}}, ingress: [{from: [{podSelector: {matchLabels: {app: imported}}}], ports: [{port: 80}]}]}"))
	a.waitForTraffic("policy by label", map[string]*station{"vm": own, "peer": peer.station}, map[string]bool{"vm>peer tcp/80": true, "vm>peer udp/53": false})
	a.assertNoEvent(v.pod, podevent.PortSecurityDropped)
	a.assertNoEvent(v.pod, podevent.PodNetworksRestored)
	a.assertNoEvent(v.pod, podevent.AddressNotAdopted) // the guest doesn't have the forged source
}

func testAddressOfLiveHost(a, b worldNode) {
	addr := a.hostPrefix(15)
	a.changePhysAddr("add", addr)
	neighbor := b.attachMember("default", "neighbor", b.node, nil)
	const netns = "sandbox-default-neighbor"
	a.waitForPing(netns, addr.Addr().String())

	m := a.importedMachine("tenant", "latecomer")
	v := a.startImported(m, a.node)
	v.useAddress(addr)
	a.waitForPodEvent(v.pod, podevent.AddressNotAdopted, "10.1.192.15, so only audit mode lets its traffic from that address pass: the host with MAC address")
	if cache := a.runIn(netns, "ip", "neigh"); strings.Contains(cache, v.mac.String()) {
		a.t.Errorf("%s has learned the guest's MAC address: %s", neighbor.pod.Name, cache)
	}
	v.waitForNodeProblems(1)

	a.changePhysAddr("del", addr)
	v.waitForAdopted(addr)
	v.waitForNodeProblems(0)

	v.stop()
	a.changePhysAddr("add", addr)
	next := a.prepareSandbox(m, a.putLauncher(m, a.node), a.node)
	_, err := a.CNI(a.t.Context(), a.node, next.call)
	if err == nil || !strings.Contains(err.Error(), "kubectl ovn-dhcp release 10.1.192.15") {
		a.t.Errorf("the ADD of a VM whose address a host has taken meanwhile: %v", err)
	}
}

// waitForNodeProblems waits until the node reports this many problems in the NIC's entry.
func (v *importedVM) waitForNodeProblems(n int) {
	v.w.t.Helper()
	v.w.eventually(func() string {
		pod, err := v.w.GetPod(v.pod.Namespace, v.pod.Name)
		v.w.must(err)
		report := entryproblem.Node.Read(pod.Annotations[v.w.Annotation()])[v.nadKey()]
		if n > 0 { // the drops from rejected addresses become a further problem if they last
			report.Problems = slices.DeleteFunc(report.Problems, func(p entryproblem.Problem) bool { return p.Reason == podevent.PortSecurityDropped })
		}
		if len(report.Problems) != n {
			return fmt.Sprintf("the node reports %v, want %d problems", report.Problems, n)
		}
		return ""
	})
}

func testRenumbering(a, b worldNode) {
	m := a.importedMachine("default", "renumbered")
	v := a.startImported(m, a.node)
	old6, new6 := netip.MustParsePrefix("2001:db8:1::20/64"), netip.MustParsePrefix("2001:db8:1::21/64")
	v.useAddress(a.hostPrefix(20))
	v.useAddress(old6)
	v.waitForAdopted(a.hostPrefix(20), old6)

	v.removeAddress(a.hostPrefix(20))
	v.removeAddress(old6)
	v.useAddress(a.hostPrefix(21))
	v.useAddress(new6)
	v.waitForAdopted(a.hostPrefix(21), new6)
	a.waitForPodEvent(v.pod, podevent.AddressAdopted, "10.1.192.21, and has given up 10.1.192.20")
	a.waitForGuestReachable(v.guest, a.hostPrefix(21))

	v.stop()
	v = b.startImported(m, b.node)
	if want := []netip.Prefix{a.hostPrefix(21), new6}; !slices.Equal(slices.SortedFunc(slices.Values(v.result), netip.Prefix.Compare), want) {
		a.t.Errorf("the CNI result of a later start has %v, want %v", v.result, want)
	}
	v.useAddress(a.hostPrefix(22))
	v.waitForAdopted(a.hostPrefix(22), new6)
}

func testSeveralAdoptedAddresses(a, _ worldNode) {
	v := a.startImported(a.importedMachine("default", "server"), a.node)
	first, second := a.hostPrefix(50), a.hostPrefix(51)
	v.useAddress(first)
	v.useAddress(second)
	v.waitForAdopted(first, second)

	a.must(a.StopNode(a.node, syscall.SIGKILL))
	a.must(a.StartNode(a.t.Context(), a.node))
	v.useAddress(a.hostPrefix(52))
	v.useAddress(a.hostPrefix(70))
	a.waitForPodEvent(v.pod, podevent.AddressNotAdopted, "addressesPerNIC")
	a.waitForPodEvent(v.pod, podevent.AddressNotAdopted, "10.1.192.70, so only audit mode lets its traffic from that address pass: it is outside the ranges")
	v.waitForAdopted(first, second)
	a.waitForPing(physicalNetwork, first.Addr().String())
	a.waitForPing(physicalNetwork, second.Addr().String())
	a.assertNoEvent(v.pod, podevent.PortSecurityDropped)
}

// testRenumberingBeforeAnswer has a guest change its address while the controller is paused. It announces each address
// only once.
func testRenumberingBeforeAnswer(a, _ worldNode) {
	v := a.startImported(a.importedMachine("default", "hasty"), a.node)
	old, now := a.hostPrefix(25), a.hostPrefix(26)
	nic := a.openStation(v.guest.Netns, "eth0", v.mac, old.Addr())
	announce := func(addr netip.Prefix) {
		v.addAddress(addr)
		a.send(nic, broadcast, arpFrame(broadcast, v.mac, v.mac, addr.Addr(), addr.Addr()))
		a.eventually(func() string {
			if claims := v.entry().Claims; !slices.Contains(claims.Addrs, addr.Addr()) {
				return fmt.Sprintf("the claims are %+v", claims)
			}
			return ""
		})
	}
	a.withControllerPaused(func() {
		announce(old)
		v.removeAddress(old)
		announce(now)
	})
	v.waitForAdopted(now)
	a.assertNoEvent(v.pod, podevent.AddressNotAdopted)
}

// withControllerPaused calls do while the first controller is stopped by a signal.
func (w *world) withControllerPaused(do func()) {
	w.t.Helper()
	w.must(w.SignalController(0, syscall.SIGSTOP))
	defer func() { w.must(w.SignalController(0, syscall.SIGCONT)) }()
	do()
}

// testAddressesThatOnlyAnswer has a server with second addresses that only its clients ask for.
func testAddressesThatOnlyAnswer(a, _ worldNode) {
	v := a.startImported(a.importedMachine("default", "quiet"), a.node)
	first, first6 := a.hostPrefix(53), netip.MustParsePrefix("2001:db8:1::53/64")
	second, second6 := a.hostPrefix(54), netip.MustParsePrefix("2001:db8:1::54/64")
	v.useAddress(first)
	v.useAddress(first6)
	v.waitForAdopted(first, first6)
	for _, addr := range []netip.Prefix{second, second6} {
		v.addQuietly(addr)
		a.waitForPing(physicalNetwork, addr.Addr().String())
	}
	v.waitForAdopted(first, first6, second, second6)
	a.assertNoEvent(v.pod, podevent.AddressNotAdopted)
}

// testAddressesThatOnlySend has a guest that sends IP packets, but neither ARP nor neighbor discovery.
func testAddressesThatOnlySend(a, _ worldNode) {
	v := a.startImported(a.importedMachine("default", "sender"), a.node)
	addr, outside, addr6 := a.hostPrefix(27), a.hostPrefix(71), netip.MustParsePrefix("2001:db8:1::27/64")
	nic := a.openStation(v.guest.Netns, "eth0", v.mac, addr.Addr())
	for _, own := range []netip.Prefix{addr, outside, addr6} {
		v.addQuietly(own)
	}
	a.eventually(func() string {
		a.send(nic, broadcast, udpFrame(broadcast, v.mac, addr.Addr(), broadcastIPv4, [2]uint16{9, 9}, "inside"))
		a.send(nic, broadcast, udpFrame(broadcast, v.mac, outside.Addr(), broadcastIPv4, [2]uint16{9, 9}, "outside"))
		a.send(nic, broadcast, dhcp6Frame(v.mac, addr6.Addr(), [2]uint16{9, 9}, "inside"))
		return v.adoptionMismatch([]netip.Prefix{addr, addr6})
	})
	a.waitForPodEvent(v.pod, podevent.AddressNotAdopted, "10.1.192.71, so only audit mode lets its traffic from that address pass: it is outside the ranges")
}

// testNetworkWithoutAdoption has a VM on a second network of the same VLAN, which has no ranges. Its port, its entry and
// its Events must show no trace of adoption.
func testNetworkWithoutAdoption(a, _ worldNode) {
	w := *a.world
	w.lan = w.putFurtherNAD("default", "plain", map[string]any{"name": "plain", "ipam": map[string]any{"type": "dhcp"}})
	v := w.startImported(w.importedMachine("default", "plain"), a.node)
	w.must(v.guest.Start(w.t.Context()))
	leased, err := v.guest.Await(w.t.Context(), "bound", 1)
	w.must(err)
	pinned := v.mac.String() + " " + leased.Addr.Addr().String()
	w.eventually(func() string {
		return cmp.Diff([]string{pinned, pinned}, []string{w.nbctl("lsp-get-addresses", v.port()), w.nbctl("lsp-get-port-security", v.port())})
	})
	rows := func() []string {
		all := w.nbctl("list", "Logical_Switch_Port", v.port()) + "\n" + w.nbctl("acl-list", "plain_ovn_localnet_switch")
		return strings.Split(all, "\n")
	}
	before := rows()
	if slices.ContainsFunc(before, func(row string) bool { return strings.Contains(row, "10.1.192.10/") }) {
		w.t.Errorf("rows of a network without adoption:\n%s", strings.Join(before, "\n"))
	}

	v.useAddress(w.hostPrefix(28)) // in the range of the other network
	w.waitForPodEvent(v.pod, podevent.PortSecurityDropped, "10.1.192.28")
	w.assertNoEvent(v.pod, podevent.AddressNotAdopted)
	if e := v.entry(); e.Adoption != nil || !e.Claims.IsZero() {
		w.t.Errorf("the entry has the adoption %+v and the claims %+v", e.Adoption, e.Claims)
	}
	if diff := cmp.Diff(before, rows()); diff != "" {
		w.t.Errorf("the rows have changed (-before +after):\n%s", diff)
	}
}

// TestWindowsGuestInTwoZones has a guest whose previous port is in another zone, which could answer its probes.
func TestWindowsGuestInTwoZones(t *testing.T) {
	t.Parallel()
	testWindowsGuest(startTwoZonesWith(t, adoptionOptions(1)))
}

// testWindowsGuest has a guest that probes for its address whenever its link comes up, and would give it up on any
// answer, or on another host's probe (RFC 5227, 2.1.1).
func testWindowsGuest(a, b worldNode) {
	m := a.importedMachine("default", "windows")
	addr := a.hostPrefix(30)
	v := a.startImported(m, a.node)
	nic := a.openStation(v.guest.Netns, "eth0", v.mac, addr.Addr())
	v.probeAndConfigure(nic, addr)

	v.stop()
	v = b.startImported(m, b.node)
	nic = b.openStation(v.guest.Netns, "eth0", v.mac, addr.Addr())
	v.probeAndConfigure(nic, addr)
	b.assertNoEvent(v.pod, podevent.AddressAdopted)

	v.migrateTo(a)
	v.waitForAdopted(addr)
	v.removeAddress(addr)
	v.probeAndConfigure(nic, addr)
	a.assertNoEvent(v.pod, podevent.AddressNotAdopted)
}

// probeAndConfigure probes for an address and then uses it. The guest must see no sign of a conflict until the address
// works.
func (v *importedVM) probeAndConfigure(nic *station, addr netip.Prefix) {
	w := v.w
	w.t.Helper()
	for range 3 {
		w.send(nic, broadcast, arpFrame(broadcast, v.mac, v.mac, netip.IPv4Unspecified(), addr.Addr()))
	}
	v.addAddress(addr)
	w.send(nic, broadcast, arpFrame(broadcast, v.mac, v.mac, addr.Addr(), addr.Addr()))
	v.waitForAdopted(addr)
	v.home.waitForPing(v.guest.Netns, w.Lab.Phys.Gateway.String())
	// The reply to the ping has come after any answer to the probes, so these frames are all in the socket.
	for {
		frame := w.receive(nic, time.Now().Add(100*time.Millisecond))
		if frame == nil {
			return
		}
		if showsConflict(frame, nic) {
			w.t.Errorf("the guest would give up %s after the frame %x", addr, frame)
		}
	}
}

// showsConflict reports whether a frame is an answer for a station's address, or a probe for it. A station doesn't
// receive the probes that it has sent itself.
func showsConflict(frame []byte, s *station) bool {
	if len(frame) < 42 || !bytes.Equal(frame[12:14], []byte{0x08, 0x06}) {
		return false
	}
	sender, target := netip.AddrFrom4([4]byte(frame[28:])), netip.AddrFrom4([4]byte(frame[38:]))
	incoming := bytes.Equal(frame[:6], s.mac) || !bytes.Equal(frame[6:12], s.mac)
	return sender == s.addr && incoming || sender.IsUnspecified() && target == s.addr
}

// TestAdoptionOnMixedNetwork checks that DHCP guests work as before, and that a static guest neither keeps a lease nor
// needs the server.
func TestAdoptionOnMixedNetwork(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect)
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	options := adoptionOptions(1)
	options.Lab.DNSMasqArgs = append([]string{"--dhcp-hostsfile=" + hosts}, quickRenewalArgs...)
	options.NodeArgs = []string{representor}
	w := newNICIn(t, options).w
	dynamic := w.startImported(w.importedMachine("default", "dynamic"), 0)
	w.must(dynamic.guest.Start(t.Context()))
	leased, err := dynamic.guest.Await(t.Context(), "bound", 1)
	w.must(err)
	w.waitForGuestReachable(dynamic.guest, leased.Addr)

	w.testLearnOff(w.testStaticGuestKeepsNoLease("static", w.hostPrefix(10)), w.hostPrefix(10))
	w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
	answered := w.testStaticGuestKeepsNoLease("answered", w.hostPrefix(11))

	if e := dynamic.entry(); e.DHCP.State != podnet.StateBound || !slices.Equal(e.AllAddrs(), []netip.Prefix{leased.Addr}) {
		t.Errorf("the DHCP guest is %s with %v, want bound with %s", e.DHCP.State, e.AllAddrs(), leased.Addr)
	}
	w.assertNoEvent(dynamic.pod, podevent.AddressNotAdopted)
	w.testAnsweredGuestsGiveUpLeases()
	w.testAnsweredGuestAddsAddress(hosts)

	w.must(w.Lab.DHCP.Stop())
	answered.stop()
	w.setIPAM(podnet.IPAM{})
	fresh := w.startImported(w.importedMachine("default", "fresh"), 0)
	fresh.useAddress(w.hostPrefix(12))
	fresh.waitForAdopted(w.hostPrefix(12))
	w.assertNoEvent(fresh.pod, podevent.StartedWithoutLease)

	w.testLaterStartAsksNoServer(fresh)

	w.setIPAM(podnet.IPAM{IPv4: podnet.IPv4Static})
	w.testStaticGuestKeepsNoLease("serverless", w.hostPrefix(13))
}

// testLaterStartAsksNoServer restarts a VM with an adopted address. Waiting for the server would delay the start while that
// is down. So only the brief search for a running DHCP client with the VM's MAC address may ask, from the node's own port.
func (w *world) testLaterStartAsksNoServer(v *importedVM) {
	w.t.Helper()
	v.stop()
	w.must(w.StopNode(0, syscall.SIGTERM)) // so that it forgets the result of its last check
	w.must(w.StartNode(w.t.Context(), 0))

	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	v = w.startImported(v.machine, 0)
	checker := podnet.DeriveMAC("site", w.Lab.Nodes[0].Name, w.Lab.Phys.Network, fmt.Sprint(w.Lab.Phys.VLAN))
	for {
		frame := w.receive(outside, time.Now().Add(100*time.Millisecond))
		if frame == nil {
			return
		}
		d, ok := ether.ParseDatagram(frame)
		if ok && d.To == 67 && (bytes.Contains(d.Payload, checker) || bytes.Equal(frame[6:12], v.mac)) {
			w.t.Fatalf("the start of a static guest has sent the DHCP message %x", frame)
		}
	}
}

// testLearnOff restarts a VM that has adopted an address on a network with learn: off. It must keep that address, and
// another VM must adopt none.
func (w *world) testLearnOff(known *importedVM, addr netip.Prefix) {
	w.t.Helper()
	lan := w.lan
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnOff})
	w.must(w.PutNetwork(w.lan))
	unknown := w.startImported(w.importedMachine("default", "unwatched"), 0)
	unknown.useAddress(w.hostPrefix(15))

	known.stop()
	known = w.startImported(known.machine, 0)
	known.addAddress(addr)
	known.waitForAdopted(addr)
	w.waitForGuestReachable(known.guest, addr)

	w.must(w.checkNoPingReply(unknown.guest.Netns, w.Lab.Phys.Gateway.String()))
	if e := unknown.entry(); len(e.Adoption.Addrs()) > 0 || !e.Claims.IsZero() {
		w.t.Errorf("with learn: off, the entry has the adoption %+v and the claims %+v", e.Adoption, e.Claims)
	}
	unknown.stop()
	w.lan = lan
	w.must(w.PutNetwork(lan))
}

// testAnsweredGuestsGiveUpLeases has two static guests for which the node keeps a lease. One has a virtual function. The
// other was stopped before it used its address, so it starts with a stored lease, like a guest that uses DHCP.
func (w *world) testAnsweredGuestsGiveUpLeases() {
	w.t.Helper()
	withVF := *w
	withVF.lan = w.lanWith(map[string]any{"deviceID": vfAddress})
	m := w.importedMachine("default", "restarted")
	w.startImported(m, 0).stop()
	guests := map[netip.Prefix]*importedVM{
		w.hostPrefix(16): withVF.startImported(w.importedMachine("default", "function"), 0),
		w.hostPrefix(17): w.startImported(m, 0),
	}
	for addr, v := range guests {
		v.useAddress(addr)
	}
	for addr, v := range guests {
		v.waitForAdopted(addr)
		v.waitForLeaseReleased()
		w.waitForGuestReachable(v.guest, addr)
		v.stopSending()
	}
}

// waitForLeaseReleased waits until the DHCP server has no lease for the NIC.
func (v *importedVM) waitForLeaseReleased() {
	v.w.t.Helper()
	v.w.eventually(func() string {
		if l := v.w.lease(v.mac.String()); l != nil {
			return fmt.Sprintf("the server still has the lease %+v", *l)
		}
		return ""
	})
}

// testAnsweredGuestAddsAddress has a guest that OVN answers adopt an address beside its lease. A restarted daemon
// installs the filter for such a guest, which must hide no address from the node, but stop one whose lease has ended.
// hosts is the DHCP server's file of reservations.
func (w *world) testAnsweredGuestAddsAddress(hosts string) {
	w.t.Helper()
	v := w.startImported(w.importedMachine("default", "both"), 0)
	w.must(v.guest.Start(w.t.Context()))
	leased, err := v.guest.Await(w.t.Context(), "bound", 1)
	w.must(err)
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(w.t.Context(), 0))
	v.waitForSourceFilter()
	addr := w.hostPrefix(14)
	v.useAddress(addr)
	v.useAddress(w.hostPrefix(72))
	w.waitForPodEvent(v.pod, podevent.AddressNotAdopted, "10.1.192.72, so only audit mode lets its traffic from that address pass: it is outside the ranges")
	w.waitForPodEvent(v.pod, podevent.AddressAdopted, addr.Addr().String())
	w.waitForGuestReachable(v.guest, addr)
	w.waitForGuestReachable(v.guest, leased.Addr)
	if got, want := v.entry().AllAddrs(), []netip.Prefix{leased.Addr, addr}; !slices.Equal(got, want) {
		w.t.Errorf("the entry has %v, want %v", got, want)
	}

	gateway := w.Lab.Phys.Gateway.String()
	w.withControllerPaused(func() {
		w.must(os.WriteFile(hosts, []byte(v.mac.String()+",10.1.192.77\n"), 0o644))
		w.must(w.Lab.DHCP.Reload())
		w.waitForRefusal(v.pod, w.Lab.Phys.Host(77))
		w.startOver(v.guest, v.pod, w.hostPrefix(77))
		w.waitForPodEvent(v.pod, podevent.DHCPAddressChanged, "10.1.192.77")
		w.must(w.checkNoPingReply(v.guest.Netns, "-I", leased.Addr.Addr().String(), gateway))
		w.must(w.StopNode(0, syscall.SIGTERM))
		w.runIn(v.netns, "nft", "flush", "ruleset")
		w.must(w.StartNode(w.t.Context(), 0))
		v.waitForSourceFilter()
		w.waitForPing(v.guest.Netns, "-I", addr.Addr().String(), gateway)
		w.must(w.checkNoPingReply(v.guest.Netns, "-I", leased.Addr.Addr().String(), gateway))
	})
}

// waitForSourceFilter waits until the pod has the chain that filters the guest's source addresses.
func (v *importedVM) waitForSourceFilter() {
	v.w.t.Helper()
	v.w.eventually(func() string {
		if rules := v.w.runIn(v.netns, "nft", "list", "ruleset"); !strings.Contains(rules, "-ipv4 {") {
			return "no source filter in " + rules
		}
		return ""
	})
}

// testStaticGuestKeepsNoLease starts a static guest twice. The lease of its first ADD must be released, and the second
// ADD must ask for none.
func (w *world) testStaticGuestKeepsNoLease(name string, addr netip.Prefix) *importedVM {
	w.t.Helper()
	m := w.importedMachine("default", name)
	v := w.startImported(m, 0)
	v.useAddress(addr)
	v.waitForAdopted(addr)
	v.waitForLeaseReleased()
	w.waitForGuestReachable(v.guest, addr)
	v.stop()

	before := len(w.Lab.DHCP.Log())
	v = w.startImported(m, 0)
	v.waitForAdopted(addr)
	v.addAddress(addr)
	w.waitForGuestReachable(v.guest, addr)
	for line := range strings.Lines(w.Lab.DHCP.Log()[before:]) {
		// The search for a running DHCP client with the same MAC address takes no offer.
		if strings.Contains(line, v.mac.String()) && !strings.Contains(line, "DHCPDISCOVER") && !strings.Contains(line, "DHCPOFFER") {
			w.t.Errorf("the second start of %s has asked for a lease: %s", name, line)
		}
	}
	return v
}

// testAdoption has a guest on a layer2 network adopt an address, and a second one that only a client asks for. That
// one then fails over.
func (w overlayWorld) testAdoption() {
	o := w.Lab.Overlay
	first, second := netip.PrefixFrom(o.Host(50), o.Subnet.Bits()), netip.PrefixFrom(o.Host(51), o.Subnet.Bits())
	v := w.startImported(w.importedMachine("tenant", "imported"), withoutUplink)
	v.addAddress(first)
	v.addAddress(second)
	w.runIn(v.guest.Netns, "ip", "route", "add", "default", "via", o.Router.String())
	w.waitForPing(v.guest.Netns, o.Router.String())
	v.waitForAdopted(first)
	w.waitForReachable(second.Addr().String())
	v.waitForAdopted(first, second)
	w.waitForHolder(v.leasedByADD(), "")

	partner := w.startImported(w.importedMachine("tenant", "partner"), withoutUplink)
	partner.addAddress(second)
	w.runIn(partner.guest.Netns, "ip", "route", "add", "default", "via", o.Router.String())
	w.must(w.checkNoPingReply(partner.guest.Netns, o.Router.String()))
	w.waitForPodEvent(partner.pod, podevent.AddressNotAdopted, v.mac.String()+" has it")
	w.timeFailover("the holder gives it up late", []netip.Prefix{second}, func() { v.removeAddress(second) })
	v.waitForAdopted(first)
	w.waitForHolder(partner.leasedByADD(), "")
	partner.stop()
	v.stop()
}

// leasedByADD returns the first address of the CNI result, or the zero Addr if the server was too slow for the ADD.
func (v *importedVM) leasedByADD() netip.Addr {
	if len(v.result) == 0 {
		return netip.Addr{}
	}
	return v.result[0].Addr()
}

// testAdoptedEndpoint points the Service to the network imported, where a guest adopts an address and then changes it.
func (w kubeWorld) testAdoptedEndpoint() {
	own := *w.world
	own.lan = w.putFurtherNAD("default", "imported", map[string]any{"name": "imported"})
	w.annotateService(`{"ovn-dhcp-ipam/network": "imported"}`)
	m := own.importedMachine("default", "db2")
	m.Labels = map[string]string{"app": "db"}
	v := own.startImported(m, 0)
	w.setReady(v.pod)
	v.useAddress(w.hostPrefix(10))
	w.waitForEndpoints("10.1.192.10 " + v.pod.Name + " as db2 ready")
	v.removeAddress(w.hostPrefix(10))
	v.useAddress(w.hostPrefix(11))
	w.waitForEndpoints("10.1.192.11 " + v.pod.Name + " as db2 ready")
	v.stopSending()
}
