// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/insomniacslk/dhcp/dhcpv4"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

var printedAnnotation = regexp.MustCompile(`with the annotation (\S+): '([^']*)'`)

// followRemedy sends a frame until trace has a remedy of some name. It applies the grant, and returns the annotation that the
// pod, which has no template, needs.
func (w *world) followRemedy(m *member, frame []byte, name string) (annotations map[string]string) {
	w.t.Helper()
	defer w.keepSending(m.station, frame)()
	_, remedy := w.waitForNamedRemedy(w.traceArgs(m.pod, 0), name)
	annotation := printedAnnotation.FindStringSubmatch(remedy.Text)
	if annotation == nil {
		w.t.Fatalf("the remedy names no annotation: %s", remedy.Text)
	}
	w.apply(w.asJSON(remedy.Changes[0].Object))
	return map[string]string{annotation[1]: annotation[2]}
}

// startWithRemedy starts a pod with the annotation of a remedy, and waits until it has its grant.
func (w *world) startWithRemedy(name string, annotations map[string]string) *member {
	w.t.Helper()
	w.waitForGrants(name)
	return w.startRouterPod(name, func(pod *corev1.Pod) { maps.Copy(pod.Annotations, annotations) })
}

// waitForGrants waits until the controller has read the objects that were applied, by starting a pod after them.
func (w *world) waitForGrants(name string) { w.startRouterPod("before-" + name) }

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
		return udpFrame(broadcast, m.mac, m.addr, broadcastIPv4, [2]uint16{68, 67}, withOwnClientID(message))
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
		{m, "leave DHCP to the node", inform(m, m.addr.AsSlice()), inform(m, net.IPv4zero)},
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

// noDrops is what trace says about an attachment that has lost no frame.
const noDrops = "none by port security or the node's filters"
