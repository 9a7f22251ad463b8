// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSiteFloodsOnOverlay continues the case "floods" of TestOverlay with a guest, and with all other packets that
// a port might make OVN send to ovn-controller.
func TestSiteFloodsOnOverlay(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlayWorld(t, lab.ServerDnsmasq, 1, 1)
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.must(w.PutNetwork(w.lan))
	o := w.Lab.Overlay
	pod, witness := w.attachLeasedPod("flooder", withUplink), w.attachLeasedPod("witness", withUplink)
	guest := w.startBareGuest("vm1")
	router := w.routerMAC(pod)
	g := floodGauge{w.world, withUplink, witness.station, w.discoverFrame(witness.mac)}
	discard, relay := [2]uint16{9, 9}, [2]uint16{67, 67}

	if w.hasZonePerNode() { // until the transit switch has learned a MAC address, each frame from it counts once more
		w.eventually(func() string {
			w.send(guest, broadcast, w.discoverFrame(guest.mac))
			w.send(guest, broadcast, guest.arpRequest(o.Host(9)))
			_ = w.Lab.InPhys(t.Context(), "ping", "-c1", "-W0.1", o.Host(9).String()).Run() // the router asks for that address in vain
			learned, err := w.Lab.Sbctl(t.Context(), "list", "FDB")
			w.must(err)
			if !strings.Contains(learned, guest.mac.String()) || !strings.Contains(learned, router.String()) {
				return "the transit switch has learned only " + learned
			}
			return ""
		})
		w.nbctl("--wait=hv", "sync")
	}
	// The node rewrites the rules once after KubeVirt has renamed the interface, which allows a second burst during the first flood.
	g.assertLimited("guest's first DISCOVERs", guest, allowance{2 * dhcpAllowance.burst, dhcpAllowance.perSecond}, sameFrames(w.discoverFrame(guest.mac)))
	g.assertLimited("guest's DISCOVER", guest, dhcpAllowance, sameFrames(w.discoverFrame(guest.mac)))
	g.assertLimited("guest's forged reply", guest, harmlessAllowance, sameFrames(udpFrame(router, guest.mac, o.Server, o.Router, relay, "flood")))
	g.assertLimited("guest's ARP for many addresses", guest, neighborAllowance, func(n int) []byte {
		return arpMessage(2, router, guest.mac, guest.mac, netip.AddrFrom4([4]byte{198, 18, byte(n >> 8), byte(n)}), o.Router)
	})
	g.assertLimited("guest's neighbor advertisement", guest, harmlessAllowance, neighborAdvertisementFrames(guest.mac))

	// The server sends its answers to the relay agent that a request names.
	relayed, err := dhcpv4.NewDiscovery(pod.mac, dhcpv4.WithGatewayIP(o.Router.AsSlice()))
	w.must(err)
	from, to := netip.AddrPortFrom(pod.addr, dhcpv4.ServerPort), netip.AddrPortFrom(o.Server, dhcpv4.ServerPort)
	g.assertLimited("request in the router's name", pod.station, dhcpAllowance, sameFrames(ether.UDPFrame(pod.mac, router, from, to, relayed.ToBytes())))

	g.assertLimited("unused address on the overlay", pod.station, routerAllowance, sameFrames(udpFrame(router, pod.mac, pod.addr, o.Host(77), discard, "flood")))
	g.assertLimited("closed port of the router", pod.station, harmlessAllowance, sameFrames(udpFrame(router, pod.mac, pod.addr, o.Router, discard, "flood")))
	g.testCompetingProbes(w.startBareGuest("vm2"), w.startBareGuest("vm3"))
	g.assertLimited("router's IPv6 address", pod.station, harmlessAllowance, sameFrames(solicitationFrame(pod.mac, podnet.LinkLocal(router))))

	uplink, err := net.ParseMAC(strings.Trim(w.nbctl("get", "Logical_Router_Port", topology.Layer2("lan").RouterToUplink(), "mac"), `"`))
	w.must(err)
	large := ether.UDPFrame(net.HardwareAddr{2, 0, 0, 0, 0, 9}, uplink, netip.AddrPortFrom(w.Lab.Phys.Gateway, 9), netip.AddrPortFrom(pod.addr, 9), make([]byte, 1472))
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	g.assertLimited("packet from the site above the MTU", outside, routerAllowance, sameFrames(large))
}

// TestSiteFloodsOnLocalnet has ports flood a localnet network on which OVN answers guests, and one on which it learns
// addresses. Both have IPv6.
func TestSiteFloodsOnLocalnet(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	for name, config := range map[string]map[string]any{
		"answer": {"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6SLAAC, "answer": "ovn"}},
		"learn":  {"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6SLAAC}, "learn": podnet.LearnAll},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, site.Options{Lab: lab.Options{LeaseTime: 10 * time.Minute, DNSMasqArgs: routerAdvertisementArgs}})
			w.lan = w.lanWith(config)
			w.must(w.PutNetwork(w.lan))
			pod, witness := w.startDualPod("flooder", 0, "lan"), w.startDualPod("witness", 0, "lan")
			const prefix = "2001:db8:1::/64"
			w.changePhysAddr("add", netip.MustParsePrefix("2001:db8:1::1/64"))
			w.waitForPodIPv6(pod, prefix)
			w.waitForPodIPv6(witness, prefix)
			guest := w.startBareGuest("vm1")
			g := floodGauge{w, 0, witness.station, solicitationFrame(witness.mac, pod.addrIn(prefix).Addr())}
			own, gateway := podnet.LinkLocal(pod.mac), w.Lab.Phys.Gateway

			g.assertLimited("guest's DISCOVER", guest, dhcpAllowance, sameFrames(w.discoverFrame(guest.mac)))
			g.assertLimited("neighbor solicitation", pod.station, neighborAllowance, sameFrames(solicitationFrame(pod.mac, witness.addrIn(prefix).Addr())))
			g.assertLimited("neighbor advertisement", pod.station, neighborAllowance, sameFrames(neighborAdvertisementFrame(pod.mac, pod.mac, own)))
			g.assertLimited("router solicitation", pod.station, harmlessAllowance, sameFrames(icmp6Frame(pod.mac, own, []byte{133, 0, 0, 0, 0, 0, 0, 0})))
			g.assertLimited("DHCPv6", pod.station, harmlessAllowance, sameFrames(dhcp6Frame(pod.mac, own, [2]uint16{546, 547}, "flood")))
			g.assertLimited("ARP reply", pod.station, neighborAllowance, sameFrames(arpMessage(2, broadcast, pod.mac, pod.mac, pod.addr, gateway)))
			g.testCompetingProbes(w.startBareGuest("vm2"), w.startBareGuest("vm3"))
			g.assertLimited("guest's ARP for many addresses", guest, neighborAllowance, func(n int) []byte {
				return arpFrame(broadcast, guest.mac, guest.mac, netip.AddrFrom4([4]byte{198, 18, byte(n >> 8), byte(n)}), gateway)
			})
		})
	}
}

// testCompetingProbes has two open ports send ARP probes. A router may then learn 0.0.0.0 again and again.
func (g floodGauge) testCompetingProbes(one, other *station) {
	g.t.Helper()
	claim := func(s *station) func(int) []byte {
		return sameFrames(arpFrame(broadcast, s.mac, s.mac, netip.IPv4Unspecified(), g.Lab.Phys.Host(77)))
	}
	stop := other.startFlood(0, claim(other))
	g.assertLimited("ARP probes of two guests", one, allowance{2 * neighborAllowance.burst, 2 * neighborAllowance.perSecond}, claim(one))
	g.must(stop())
}

// startBareGuest starts a virtual machine on the first node. Its guest has no DHCP client.
func (w *world) startBareGuest(name string) *station {
	w.t.Helper()
	v := w.newVM(name, 0)
	g, err := w.Lab.AddGuest(w.t.Context(), v.netns, v.call.IfName, v.mac, name)
	w.must(err)
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "up")
	return w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr())
}

// neighborAdvertisementFrames returns neighbor advertisements that each claim another address.
func neighborAdvertisementFrames(mac net.HardwareAddr) func(int) []byte {
	return func(n int) []byte {
		return neighborAdvertisementFrame(mac, mac, netip.AddrFrom16([16]byte{0xfe, 0x80, 14: byte(n >> 8), 15: byte(n)}))
	}
}

// solicitationFrame returns a neighbor solicitation to the target's multicast address (RFC 4861, 4.3).
func solicitationFrame(from net.HardwareAddr, target netip.Addr) []byte {
	source, wanted := podnet.LinkLocal(from).AsSlice(), target.AsSlice()
	group := slices.Concat(netip.MustParseAddr("ff02::1:ff00:0").AsSlice()[:13], wanted[13:])
	message := slices.Concat([]byte{135, 0, 0, 0, 0, 0, 0, 0}, wanted, []byte{1, 1}, from)
	binary.BigEndian.PutUint16(message[2:], checksum(slices.Concat(source, group, []byte{0, 0, 0, byte(len(message)), 0, 0, 0, 58}, message)))
	header := []byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, byte(len(message)), 58, 255}
	return slices.Concat([]byte{0x33, 0x33}, group[12:], from, header, source, group, message)
}
