// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// waitForRemedy sends a frame until trace prints all parts of a remedy.
func (w *world) waitForRemedy(m *member, frame []byte, parts ...string) {
	w.t.Helper()
	defer w.keepSending(m.station, frame)()
	w.waitForReport(0, w.traceArgs(m.pod, 0), parts...)
}

// testRemediesThatChangeFrames sends frames that no setting allows, and then sends them as trace says.
func (w *world) testRemediesThatChangeFrames(observer *station) {
	inform := func(m *member, yiaddr net.IP) []byte {
		message, err := dhcpv4.NewInform(m.mac, m.addr.AsSlice(), dhcpv4.WithYourIP(yiaddr))
		w.must(err)
		return udpFrame(broadcast, m.mac, m.addr, broadcastIPv4, [2]uint16{68, 67}, string(message.ToBytes()))
	}
	advertisement := func(m *member, named net.HardwareAddr) []byte {
		own := podnet.LinkLocal(m.mac)
		return icmp6Frame(m.mac, own, slices.Concat([]byte{ether.NeighborAdvertisement, 7: 0}, own.AsSlice(), []byte{2, 1}, named))
	}
	echo := func(m *member, source netip.Addr) []byte { return icmp6Frame(m.mac, source, []byte{128, 15: 0}) }
	m := w.startRouterPod("malformed")
	fragmenter := w.startRouterPod("fragmenter") // its frames have the same reason as those of IEEE 802.3
	datagram := udpFrame(observer.mac, m.mac, m.addr, observer.addr, discardPorts, "SNAP")
	linkLocal := podnet.LinkLocal(m.mac)
	for _, c := range []struct {
		sender             *member
		remedy             string
		dropped, corrected []byte
	}{
		{m, "in Ethernet II frames", asIEEE8023(datagram), datagram},
		{fragmenter, "unfragmented", asFirstFragment(inform(fragmenter, net.IPv4zero)), inform(fragmenter, net.IPv4zero)},
		{m, "leave yiaddr empty", inform(m, m.addr.AsSlice()), inform(m, net.IPv4zero)},
		{m, "own MAC address in neighbor discovery", advertisement(m, stationMAC(3)), advertisement(m, m.mac)},
		{m, "send from " + linkLocal.String(), echo(m, netip.MustParseAddr("fe80::1")), echo(m, linkLocal)},
	} {
		w.waitForRemedy(c.sender, c.dropped, c.remedy)
		w.waitForFrameAfterDrop(c.sender.station, observer, c.dropped, c.corrected)
	}
}

// waitForFrameAfterDrop sends two frames, of which only the second must arrive.
func (w *world) waitForFrameAfterDrop(from, to *station, dropped, passing []byte) {
	w.t.Helper()
	send := func() {
		w.send(from, dropped[:6], dropped)
		w.send(from, passing[:6], passing)
	}
	look := func(got []byte) {
		if slices.Equal(got, dropped) {
			w.t.Errorf("trace reports a frame that arrives: %x", got)
		}
	}
	if !w.waitForMarker(to, send, func(got []byte) bool { return slices.Equal(got, passing) }, look) {
		w.t.Fatalf("the frame doesn't arrive after the remedy: %x", passing)
	}
}

// asIEEE8023 returns an Ethernet II frame with a length and a SNAP header before its EtherType.
func asIEEE8023(frame []byte) []byte {
	payload := append([]byte{0xaa, 0xaa, 3, 0, 0, 0}, frame[12:]...)
	return slices.Concat(frame[:12], binary.BigEndian.AppendUint16(nil, uint16(len(payload))), payload)
}

// testRemediesForFloods exceeds each rate limit, and then sends slowly.
func (w *world) testRemediesForFloods(observer *station) {
	m := w.startRouterPod("flooder")
	for remedy, frame := range map[string]func(host byte) []byte{
		"send fewer": func(host byte) []byte { return w.clientFrame(m.mac, m.mac, dhcpv4.MessageTypeInform, fmt.Sprint(host)) },
		"send less": func(host byte) []byte {
			return ether.SolicitationFrame(m.mac, podnet.LinkLocal(m.mac), netip.AddrFrom16([16]byte{0xfe, 0x80, 15: host}))
		},
	} {
		flood := frame(1)
		poll.Eventually(w.t, poll.True("trace to say "+remedy, func() bool {
			for range 2000 {
				w.send(m.station, flood[:6], flood)
			}
			return strings.Contains(w.runReport(0, w.traceArgs(m.pod, 0)...), remedy)
		}))
		w.waitForFrame(m.station, observer, frame(2))
	}
}

// testRemedyForARPFromOtherInterface sends from the address of another interface, which Linux then also names in ARP.
func (w *world) testRemedyForARPFromOtherInterface() {
	const source, netns = "203.0.113.7", "sandbox-multihomed-again"
	gateway := w.Lab.Phys.Gateway
	request := func(m *member) []byte { return arpFrame(broadcast, m.mac, m.mac, netip.MustParseAddr(source), gateway) }
	before := w.startRouterPod("multihomed")
	after := w.startWithRemedy("multihomed-again", w.followRemedy(before, request(before), "grant-routed-prefix"))
	w.runIP(w.Lab.PhysNetns(), "route add %s via %s", source, after.addr)
	w.runIn(netns, "ip", "address", "add", source, "dev", "lo")
	w.waitForRemedy(after, request(after), "a routed prefix allows no ARP", "net.ipv4.conf.all.arp_announce=2 and arp_ignore=1")
	w.runIn(netns, "sh", "-ec", "cd /proc/sys/net/ipv4/conf/all; echo 2 >arp_announce; echo 1 >arp_ignore; ip neighbor flush all")
	w.waitForPing(netns, "-I", source, gateway.String())
}

// TestRemediesInNetworkSettings changes a network as trace says about dropped frames, which must then pass.
func TestRemediesInNetworkSettings(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	learnOff := []string{"--learn", podnet.LearnOff}
	w := newWorld(t, site.Options{
		Lab: lab.Options{DNSMasqArgs: append([]string{"--no-ping"}, routerAdvertisementArgs...)}, NodeArgs: learnOff, ControllerArgs: learnOff,
	})
	w.enableIPv6(nil)
	w.testRemediesForLearnOff()
}

// echoFromSLAACAddress returns an echo request from the address that a MAC address gets in the router's prefix.
func echoFromSLAACAddress(mac net.HardwareAddr) []byte {
	return icmp6Frame(mac, podnet.FromMAC(routerPrefix6.Masked(), mac), []byte{128, 15: 0})
}

// testRemediesForLearnOff has a guest use IPv6, and lease another IPv4 address than its ADD has found.
func (w *world) testRemediesForLearnOff() {
	gateway := w.Lab.Phys.Gateway
	v := w.newVM("unwatched", 0)
	g := w.addGuest(v)
	w.restartDHCPClient(g, 1) // otherwise the server would give the found address to any client identifier
	leased := w.restartDHCPClient(g, 2, duidArgs(1)...)
	m := &member{w.openStation(g.Netns, "eth0", v.mac, leased.Addr()), v.pod}
	w.waitForRemedy(m, m.arpRequest(gateway), `leased the address, set "learn": "auto" in the network, and restart the VM`)
	w.waitForRemedy(m, echoFromSLAACAddress(m.mac), `needs IPv6, set "learn": "auto" in the network`)
	w.must(g.Stop(w.t.Context()))
	worldNode{w, 0}.deleteLauncher(v, corev1.PodSucceeded)

	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAuto})
	w.must(w.PutNetwork(w.lan))
	v = w.startVM(v.machine, 0)
	g = w.addGuest(v)
	w.restartDHCPClient(g, 1, duidArgs(1)...)
	w.waitForPing(g.Netns, gateway.String())
	// While its addresses are tentative, Linux would ping from ::1, which is a true finding.
	poll.Eventually(w.t, poll.True("the guest's IPv6 address", func() bool {
		return strings.Contains(w.runIn(g.Netns, "ip", "-6", "address", "show", "scope", "global", "-tentative"), "inet6")
	}))
	w.waitForPing(g.Netns, routerPrefix6.Addr().String())

	// A guest may choose its link-local address, which is then no finding.
	w.runIn(g.Netns, "ip", "address", "add", "fe80::77/64", "dev", "eth0")
	w.waitForReachable("fe80::77%" + w.Lab.Phys.Bridge)
	wire := w.openStation(g.Netns, "eth0", v.mac, leased.Addr())
	w.waitForRemedy(&member{wire, v.pod}, withVLANTag(wire.arpRequest(gateway), 20), "on VLAN 20") // earlier drops show by then
	if out := w.runReport(0, w.traceArgs(v.pod, 0)...); len(dropWarning.FindAllString(out, -1)) != 1 {
		w.t.Errorf("want only the warning about the tag:\n%s", out)
	}
}

// TestRemedyForEndedLease has the server move a guest that OVN answers to another address.
func TestRemedyForEndedLease(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newAnsweringWorld(t)
	w.vm = w.newVM("vm1", 0)
	w.bootGuest()
	m := &member{w.openStation(w.guest.Netns, "eth0", w.vm.mac, w.vm.addr.Addr()), w.vm.pod}
	w.vm.addr = w.hostPrefix(77)
	w.configureServer("192.0.2.53", fmt.Sprintf("%s,%s\n", w.vm.mac, w.vm.addr.Addr()))
	w.waitForRefusal(w.vm.pod, w.vm.addr.Addr())
	w.startOver(w.guest, w.vm.pod, w.vm.addr)
	w.waitForRemedy(m, m.arpRequest(w.gateway), "whose lease has ended", "restart the guest's DHCP client")
	poll.Eventually(t, poll.True("OVN to answer with the new address", func() bool {
		w.seen["bound"]++
		return w.restartDHCPClient(w.guest, w.seen["bound"]) == w.vm.addr
	}))
	w.waitForPing(w.guest.Netns, w.gateway.String())
}
